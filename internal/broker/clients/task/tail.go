package task

// Tail is the end of a method whose reply another goroutine sends. It costs the reader nothing, unless the channel is used
// before that reply.
type Tail interface {
	// Replied reports whether the reply is in the output.
	Replied() bool
	// Await returns when it is, or when the connection is lost. It may Suspend.
	Await()
}

// Leave makes tail the rest of the current task. It returns false and does nothing if there is no such task, or if frames
// are waiting for it.
func (s *Scheduler) Leave(tail Tail) bool {
	t := s.current
	if t == nil || s.closed || len(t.channels) != 1 || len(s.lines[t.channels[0]].frames) > 0 {
		return false
	}
	if s.tails == nil {
		s.tails = map[uint16]Tail{}
	}
	s.tails[t.channels[0]] = tail
	return true
}

// HasLeft reports whether the current task has called Leave for a channel.
func (s *Scheduler) HasLeft(channel uint16) bool { return s.tails[channel] != nil }

// takeTail removes a channel's tail, and returns it if its reply is still due.
func (s *Scheduler) takeTail(channel uint16) Tail {
	tail := s.tails[channel]
	if tail == nil {
		return nil
	}
	delete(s.tails, channel)
	if tail.Replied() {
		return nil
	}
	return tail
}

// startTail turns a channel's tail into a task, behind which frames can be held.
func (s *Scheduler) startTail(channel uint16) error {
	tail := s.takeTail(channel)
	if tail == nil {
		return nil
	}
	return s.Host.Start(channel, func() error {
		tail.Await()
		return nil
	})
}

// startTails is startTail for all channels.
func (s *Scheduler) startTails() error {
	for channel := range s.tails {
		err := s.startTail(channel)
		if err != nil {
			return err
		}
	}
	return nil
}

// finishTail blocks until a channel has no tail.
func (s *Scheduler) finishTail(channel uint16) {
	tail := s.takeTail(channel)
	if tail != nil {
		s.Launch()
		s.AsReader(tail.Await)
	}
}

// anyTail reports whether the reply of some tail is still due.
func (s *Scheduler) anyTail() bool {
	for channel, tail := range s.tails {
		if !tail.Replied() {
			return true
		}
		delete(s.tails, channel)
	}
	return false
}
