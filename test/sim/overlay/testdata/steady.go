package steady

import (
	"runtime"
	"time"
)

// perProcess is a global variable of which each simulated process has its own.
type perProcess[T any] [1 << 12]T

func (p *perProcess[T]) own() *T { return &p[runtime.SimProcess()] }

// SimBoot replaces boot.
var SimBoot func() (id string, uptime time.Duration)
