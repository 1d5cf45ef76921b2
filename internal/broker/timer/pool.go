package timer

import (
	"container/heap"
	"container/list"
	"sync"
	"sync/atomic"
)

// Pool is like Worker, but runs several tasks at a time, and none before Start.
//
// The caller sorts the tasks into lines. Two rules keep a crowd of tasks from delaying a task that is not part of the crowd:
//
//   - A line in which no task is running may always begin a task, even if the pool is full. So no line waits for another line.
//   - A line alternates between the task that has waited longest and the newest task. So a task that is created after
//     the crowd passes the crowd, and every task still gets its turn.
type Pool[B any] struct {
	batches Batches[B]
	open    atomic.Int64 // tasks that are waiting or running
	created atomic.Uint64
	running atomic.Bool

	mu     sync.Mutex
	lines  []*line[B] // guarded by mu
	cursor int        // guarded by mu: the line that has begun a task last
	spare  int        // guarded by mu: the pool's size minus the running tasks; can be negative
	ended  bool       // guarded by mu
	work   sync.WaitGroup
}

// Task is work that takes one or more turns in a Pool. A task that is added again keeps its age.
type Task[B any] struct {
	run    func(t B)
	number uint64 // higher for a newer task

	// The pool's mutex guards the other fields.
	line  *line[B]      // nil unless the task is waiting
	place *list.Element // in line.byArrival
	index int           // in line.byAge
}

// line holds each of its waiting tasks in two orders.
type line[B any] struct {
	byArrival list.List
	byAge     newestFirst[B]
	running   int
	begun     uint64
}

// NewTask returns a task that calls run in each turn. The pool provides the batch and ends it.
func (p *Pool[B]) NewTask(run func(t B)) *Task[B] {
	return &Task[B]{run: run, number: p.created.Add(1)}
}

// Start lets size tasks run at a time, and one more for each line that would otherwise have none. Call it once.
func (p *Pool[B]) Start(batches Batches[B], size int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.batches, p.spare = batches, size
	p.running.Store(true)
	p.grow()
}

// Add queues one turn of a task that is not waiting already, and returns false if the pool is stopped. Lines have small
// numbers, from 0 on.
func (p *Pool[B]) Add(task *Task[B], line int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended {
		return false
	}
	p.line(line).push(task)
	p.open.Add(1)
	p.grow()
	return true
}

// Move puts a waiting task into another line. It does nothing if the task's turn has begun.
func (p *Pool[B]) Move(task *Task[B], line int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if task.line != nil {
		task.line.remove(task)
		p.line(line).push(task)
		p.grow()
	}
}

// line returns the line with the given number, and creates the line if needed. REQUIRES mu.
func (p *Pool[B]) line(number int) *line[B] {
	for len(p.lines) <= number {
		p.lines = append(p.lines, new(line[B]))
	}
	return p.lines[number]
}

// grow starts a goroutine for each task that may begin now. REQUIRES mu.
func (p *Pool[B]) grow() {
	for {
		task, from := p.begin()
		if task == nil {
			return
		}
		p.work.Go(func() { p.run(task, from) })
	}
}

// run runs a task that has begun, and then further tasks for as long as any may begin.
func (p *Pool[B]) run(task *Task[B], from *line[B]) {
	for task != nil {
		t := p.batches.Acquire()
		task.run(t)
		p.batches.Release(t)
		p.open.Add(-1)
		p.mu.Lock()
		from.running--
		p.spare++
		task, from = p.begin()
		p.mu.Unlock()
	}
}

// begin takes the next task out of its line and counts the task as running. It returns nil if no task may begin. REQUIRES mu.
func (p *Pool[B]) begin() (*Task[B], *line[B]) {
	l := p.nextLine()
	if l == nil {
		return nil, nil
	}
	task := l.byAge[0]
	if l.begun%2 == 0 {
		task = l.byArrival.Front().Value.(*Task[B])
	}
	l.remove(task)
	l.begun++
	l.running++
	p.spare--
	return task, l
}

// nextLine returns a line that may begin a task, or nil. The lines take turns at the pool's spare room. REQUIRES mu.
func (p *Pool[B]) nextLine() *line[B] {
	if !p.running.Load() {
		return nil
	}
	for _, l := range p.lines {
		if l.running == 0 && len(l.byAge) > 0 {
			return l
		}
	}
	for i := 0; i < len(p.lines) && p.spare > 0; i++ {
		p.cursor = (p.cursor + 1) % len(p.lines)
		if l := p.lines[p.cursor]; len(l.byAge) > 0 {
			return l
		}
	}
	return nil
}

// Running reports whether the pool is between Start and Stop.
func (p *Pool[B]) Running() bool { return p.running.Load() }

// Busy reports whether a task is waiting or running.
func (p *Pool[B]) Busy() bool { return p.open.Load() > 0 }

// Begun returns the number of turns that have begun in a line.
func (p *Pool[B]) Begun(line int) uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.line(line).begun
}

// Stop waits for the tasks in progress and drops the rest.
func (p *Pool[B]) Stop() {
	p.mu.Lock()
	p.ended = true
	p.running.Store(false)
	p.mu.Unlock()
	p.work.Wait()
}

func (l *line[B]) push(task *Task[B]) {
	task.line, task.place = l, l.byArrival.PushBack(task)
	heap.Push(&l.byAge, task)
}

func (l *line[B]) remove(task *Task[B]) {
	l.byArrival.Remove(task.place)
	heap.Remove(&l.byAge, task.index)
	task.line, task.place = nil, nil
}

// newestFirst implements heap.Interface.
type newestFirst[B any] []*Task[B]

func (h newestFirst[B]) Len() int           { return len(h) }
func (h newestFirst[B]) Less(i, j int) bool { return h[i].number > h[j].number }

func (h newestFirst[B]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *newestFirst[B]) Push(x any) {
	task := x.(*Task[B])
	task.index = len(*h)
	*h = append(*h, task)
}

func (h *newestFirst[B]) Pop() any {
	last := len(*h) - 1
	task := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return task
}
