// Command slow runs tests and lists those that use the most CPU time.
//
//	make slow                               the tests of all packages
//	go run ./test/tools/slow ./store              one package, under the race detector
//	go run ./test/tools/slow -plain ./test/storage/crash  one package, without it
//
// CPU time shows the cost of a test even on a busy machine, where wall-clock time mostly reflects the
// other load. A test's cost includes its subtests, even parallel ones, and its child processes once
// they have exited. Builds are not counted. The command needs Linux.
//
//	slow ──> go test -exec slow ──for each package──> slow ──> the package's tests
//	  ^                                                │
//	  └───────── lines of costs, in a file ────────────┘
package main

import (
	"bufio"
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// costsEnv is the variable that names the file in which costs are collected. If it is set, go test has
// started this program to run a package's tests.
const costsEnv = "AMQPD_SLOW_COSTS"

// clockTicks is the number of clock ticks per second in /proc/PID/stat.
const clockTicks = 100

// cost is the CPU time and wall-clock time of one test.
type cost struct {
	pkg, test string
	cpu, wall time.Duration
}

func main() {
	if file := os.Getenv(costsEnv); file != "" {
		os.Exit(measure(file, os.Args[1], os.Args[2:]))
	}
	show := flag.Int("show", 30, "how many tests to list")
	most := flag.Duration("most", 0, "fail if all tests together use more CPU time than this")
	plain := flag.String("plain", "", "packages to run without the race detector")
	flag.Parse()
	costs, err := run(append([]string{"-race"}, flag.Args()...), strings.Fields(*plain))
	sum := report(costs, *show)
	if err == nil && *most > 0 && sum > *most {
		err = fmt.Errorf("the tests used %v of CPU time, but the limit is %v", sum.Round(time.Second), *most)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "slow:", err)
		os.Exit(1)
	}
}

// run calls go test once for each group of arguments, and returns the costs of all tests.
func run(groups ...[]string) ([]cost, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	file := filepath.Join(os.TempDir(), fmt.Sprintf("slow-%d", os.Getpid()))
	defer os.Remove(file)
	for _, packages := range groups {
		if len(packages) == 0 || packages[len(packages)-1] == "-race" {
			continue
		}
		test := exec.Command("go", append([]string{"test", "-count=1", "-p=1", "-timeout=2h", "-exec=" + self}, packages...)...)
		test.Env = append(os.Environ(), costsEnv+"="+file)
		test.Stdout, test.Stderr = os.Stdout, os.Stderr
		err = errors.Join(err, test.Run())
	}
	costs, unread := read(file)
	return costs, errors.Join(err, unread)
}

// read parses the costs that the packages' runs have written to file.
func read(file string) ([]cost, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var costs []cost
	here, err := os.Getwd()
	for line := range strings.Lines(string(text)) {
		c := cost{}
		dir := ""
		if _, err := fmt.Sscanf(line, "%q %s %d %d", &dir, &c.test, &c.cpu, &c.wall); err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		c.pkg = strings.TrimPrefix(dir, here+string(filepath.Separator))
		costs = append(costs, c)
	}
	return costs, err
}

// report prints the most expensive tests and packages, and returns the total CPU time.
func report(costs []cost, show int) (sum time.Duration) {
	packages := map[string]cost{}
	for _, c := range costs {
		p := packages[c.pkg]
		packages[c.pkg] = cost{c.pkg, "", p.cpu + c.cpu, p.wall + c.wall}
		sum += c.cpu
	}
	fmt.Printf("\n%9s %9s  test\n", "CPU", "wall")
	for _, part := range [][]cost{costs, slices.Collect(maps.Values(packages))} {
		slices.SortFunc(part, func(a, b cost) int { return cmp.Compare(b.cpu, a.cpu) })
		for _, c := range part[:min(show, len(part))] {
			fmt.Printf("%7.1f s %7.1f s  %s %s\n", c.cpu.Seconds(), c.wall.Seconds(), c.pkg, c.test)
		}
		fmt.Println()
	}
	fmt.Printf("%7.1f s in total\n", sum.Seconds())
	return sum
}

// measure runs the tests of one package and appends their costs to file. It returns the exit code.
func measure(file, binary string, arguments []string) int {
	costs, err := os.OpenFile(file, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer costs.Close()
	tests := exec.Command(binary, append(arguments, "-test.v")...)
	tests.Env = slices.DeleteFunc(os.Environ(), func(s string) bool { return strings.HasPrefix(s, costsEnv+"=") })
	tests.Stderr = os.Stderr
	output, err := tests.StdoutPipe()
	if err == nil {
		err = tests.Start()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	m := meter{pid: tests.Process.Pid, since: time.Now(), costs: map[string]cost{}}
	m.follow(output)
	err = tests.Wait()
	m.charge(tests.ProcessState.UserTime() + tests.ProcessState.SystemTime())

	dir, _ := os.Getwd() // go test runs tests in their package's directory
	for name, c := range m.costs {
		fmt.Fprintf(costs, "%q %s %d %d\n", dir, name, c.cpu, c.wall)
	}
	if err != nil {
		return 1
	}
	return 0
}

// meter attributes CPU time to the running test.
type meter struct {
	pid   int
	test  string // the running test; "" between tests
	cpu   time.Duration
	since time.Time
	costs map[string]cost
}

// follow reads the verbose test output until EOF, tracks the running test, and prints failures.
func (m *meter) follow(output io.Reader) {
	failed := false
	for lines := bufio.NewScanner(output); lines.Scan(); {
		line := lines.Text()
		words := strings.Fields(line)
		if len(words) >= 3 && (words[0] == "===" || words[0] == "---") {
			m.charge(usedBy(m.pid))
			m.test = ""
			if name, _, part := strings.Cut(words[2], "/"); words[0] == "===" && words[1] != "PAUSE" || part {
				m.test = name
			}
			failed = words[1] == "FAIL:"
		}
		if failed {
			fmt.Println(line)
		}
	}
}

// charge adds the time used since the last call to the current test.
func (m *meter) charge(cpu time.Duration) {
	name, now := cmp.Or(m.test, "(around)"), time.Now()
	c := m.costs[name]
	m.costs[name] = cost{cpu: c.cpu + max(0, cpu-m.cpu), wall: c.wall + now.Sub(m.since)}
	m.cpu, m.since = max(m.cpu, cpu), now
}

// usedBy returns the CPU time of a process and of its exited children.
func usedBy(pid int) time.Duration {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0
	}
	_, behind, _ := strings.Cut(string(stat), ") ") // skip the program's name
	fields := strings.Fields(behind)
	if len(fields) < 15 {
		return 0
	}
	ticks := 0
	for _, f := range fields[11:15] {
		n, _ := strconv.Atoi(f)
		ticks += n
	}
	return time.Duration(ticks) * time.Second / clockTicks
}
