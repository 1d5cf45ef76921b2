package client_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/onsi/ginkgo/v2"
)

// This file appends a line to GINKGO_STATES when a test starts and ends: its state, location, name and a remark,
// separated by tabs. Unlike Ginkgo's reports, that survives a crash. Tests that have passed do not run again.

var (
	statesFile       = os.Getenv("GINKGO_STATES")
	earlierStates, _ = os.ReadFile(statesFile)
)

var _ = ginkgo.ReportBeforeEach(func(r ginkgo.SpecReport) { recordState(r, "started", "the process crashed") })

var _ = ginkgo.BeforeEach(func() {
	if passedEarlier(ginkgo.CurrentSpecReport()) {
		ginkgo.Skip("it has passed")
	}
})

var _ = ginkgo.ReportAfterEach(func(r ginkgo.SpecReport) {
	for i := 1; i < r.NumAttempts && r.MaxFlakeAttempts > 1; i++ {
		recordState(r, "repeated", "its authors mark it as flaky")
	}
	recordState(r, r.State.String(), r.Failure.Message)
})

func stateOf(r ginkgo.SpecReport, state string) string {
	return fmt.Sprintf("%s\t%s\t%s\t", state, filepath.Base(r.LeafNodeLocation.String()), strings.TrimSpace(r.LeafNodeText))
}

func passedEarlier(r ginkgo.SpecReport) bool {
	return strings.Contains(string(earlierStates), stateOf(r, "passed"))
}

func recordState(r ginkgo.SpecReport, state, remark string) {
	if passedEarlier(r) {
		return
	}
	f, err := os.OpenFile(statesFile, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		panic(err)
	}
	defer f.Close()
	fmt.Fprintf(f, "%s%.200s\n", stateOf(r, state), strings.Join(strings.Fields(remark), " "))
}
