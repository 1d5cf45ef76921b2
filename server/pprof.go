package server

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"sync"
	"time"
)

// profiler serves /debug/pprof on its own listener, separate from everything that clients can reach.
type profiler struct {
	server  *http.Server
	serving sync.WaitGroup
}

// mutexSampling is the number of waits for a mutex of which the mutex profile records one.
const mutexSampling = 100

// startProfiler serves on l until stop is called.
func startProfiler(l net.Listener, profiles http.Handler, log *slog.Logger) *profiler {
	runtime.SetMutexProfileFraction(mutexSampling)
	p := &profiler{server: &http.Server{Handler: profiles, ReadHeaderTimeout: 10 * time.Second,
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug)}}
	p.serving.Go(func() {
		if err := p.server.Serve(l); err != nil && !errors.Is(err, http.ErrServerClosed) {
			log.Error("pprof listener ended", "error", err)
		}
	})
	return p
}

// stop closes the listener and waits for the server. A running profile may continue until ctx is done.
func (p *profiler) stop(ctx context.Context) {
	if p.server.Shutdown(ctx) != nil {
		p.server.Close()
	}
	p.serving.Wait()
	runtime.SetMutexProfileFraction(0)
}
