# make run and make test are all that a newcomer needs; the rest is for longer
# looks. What a target needs beyond Go it installs itself (Debian, as root) or
# names in one line.

# Holds vet, staticcheck and the rest of .golangci.yml. Go builds it on first
# use, which takes a minute and a half, and keeps it.
GOLANGCI = github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.15.0
FUZZTIME ?= 10m
ROUNDS ?= 200
# How long the tests of one package may take: what a slow laptop needs that does
# something else besides.
PATIENCE ?= 40m
MESSAGES ?= 10000000

.PHONY: run build test fetch lint unit unit-plain unit-in-cluster tested slow suites suites-elsewhere behaviour-mirrored fuzz docs enumerate powercut crash cluster-faults mirror-faults delayed backlog rates scale sim mutants model

run:
	go run ./cmd/amqpd

build:
	go build -trimpath -o amqpd ./cmd/amqpd

# What a release consists of, in the folder dist: Debian packages, archives, checksums.
VERSION ?= $(shell sed -n 's/^var version = "\(.*\)"/\1/p' cmd/amqpd/version.go)
package:
	packaging/package $(VERSION) dist
.PHONY: package

# All of it, in the order in which a fault is cheapest to find.
test: fetch lint api unit suites

# What lint, api and unit take from the network; the suites fetch for themselves.
fetch:
	test/again go list -test -deps ./... >/dev/null
	test/again go run $(GOLANGCI) version
	test/again test/api/check fetch

lint:
	@test -z "$$(gofmt -l .)" || { echo "gofmt would change:"; gofmt -l .; exit 1; }
	go run $(GOLANGCI) run ./...
	go mod tidy -diff

# Every exported Go name of a release still works.
api:
	test/api/check
.PHONY: api

# The race detector makes tests six times as dear. It sees nothing where no
# goroutines are: in the pure packages, and in the folder test, whose clients talk
# to an amqpd of its own process, but for test/powercut. The store shows under it
# only a few of the crashes that it goes through. Vet is a part of lint. The tests of
# broker run once more, each on the only node of a cluster, and those of test/behaviour
# with clients on one node and queues on another. These two mostly wait, so they run beside others.
ALONE = ^amqpd/(amqp|policy|queue|schedule|cluster/meta|mirror|test)(/|$$)
RACING = $$(go list ./... | grep -vE '$(ALONE)') ./test/powercut
PLAIN = $$(go list ./... | grep -E '$(ALONE)' | grep -v powercut) ./store
unit: tested
	go test -vet=off -race -timeout $(PATIENCE) $(RACING)
	go test -vet=off -race -timeout $(PATIENCE) -run Beside ./cluster/meta
	$(MAKE) --no-print-directory -j2 unit-plain unit-in-cluster
unit-plain:
	go test -vet=off -timeout $(PATIENCE) $(PLAIN)
unit-in-cluster:
	BROKER_IN_CLUSTER=1 go test -vet=off -timeout $(PATIENCE) ./broker
	AMQPD_BINARY=$(CURDIR)/test/elsewhere go test -count=1 -vet=off -timeout $(PATIENCE) ./test/behaviour

# The amqpd that tests start, built once for all of them.
tested:
	go build -o amqpd ./cmd/amqpd
unit slow suites: export AMQPD_BINARY = $(CURDIR)/amqpd

# What costs most, by processor time.
slow: tested
	go run ./test/slow -most 7m -plain "$(PLAIN)" $(RACING)

# Tests on a product that pauses where another goroutine may come in between.
PAUSED ?= $(RACING) ./test/...
pauses:
	go run ./test/pauses -timeout $(PATIENCE) $(PAUSED)
.PHONY: pauses

# The test suites of real clients, each against a node of its own.
suites: tested
	test/suites/all

# The same with the clients on one node of a cluster and the queues on another.
suites-elsewhere: tested
	AMQPD_BINARY=$(CURDIR)/test/elsewhere test/suites/all

# The facts of test/behaviour on queues that have a copy on another node.
behaviour-mirrored: tested
	MIRRORED=1 AMQPD_BINARY=$(CURDIR)/test/elsewhere go test -count=1 ./test/behaviour

# Every fuzz target for FUZZTIME, one after the other.
fuzz:
	@set -e; for package in $$(go list ./...); do \
		for target in $$(go test -list '^Fuzz' $$package | grep '^Fuzz' || true); do \
			echo "== $$package $$target"; \
			go test -run '^$$' -fuzz "^$$target$$" -fuzztime $(FUZZTIME) $$package; \
		done; \
	done

# The parts of the docs that follow from tables in the code.
docs:
	go test ./cmd/amqpd ./ctl ./mgmt/metrics -run Docs -update

# Power cuts and failures at every operation on the disk, more seeds and images of each.
enumerate:
	AMQPD_LONG=1 go test -count=1 -timeout 2h -v -run 'Enumerated|EveryOperation' ./store

# The replication of queues, with many seeds. One that fails is printed, and plays again.
SEEDS ?= 10000
sim:
	go test -count=1 -timeout 2h -v -run Simulation ./mirror -sim.seeds=$(SEEDS)

# The same without each rule of the protocol, which has to fail each time.
mutants:
	AMQPD_LONG=1 go test -count=1 -timeout 4h -v -run Mutants ./mirror

# The model of the replication: every state within larger bounds.
model:
	AMQPD_LONG=1 go test -count=1 -timeout 4h -v ./test/model

# Power cuts of a whole broker under load, with many seeds.
powercut:
	POWERCUT_ROUNDS=$(ROUNDS) go test -count=1 -timeout 4h -v ./test/powercut

# A node starts on so many damaged files of history, and goes on writing.
FILES ?= 300
damaged-history:
	HISTORY_FILES=$(FILES) go test -count=1 -timeout 1h -v -run DamagedHistory ./test/disk
.PHONY: damaged-history

# kill -9 under load, many times.
crash:
	CRASH_ROUNDS=$(ROUNDS) go test -count=1 -timeout 4h -v ./test/crash

# Interrupted migrations of random queues and policies. With MIGRATE_FROM and MIGRATE_FROM_HTTP the source
# is a RabbitMQ that serves nobody else: see test/migrate/doc.go.
migrations:
	MIGRATE_ROUNDS=$(ROUNDS) go test -count=1 -timeout 4h -v ./test/migrate
.PHONY: migrations

# Three nodes that are killed, stopped and cut off under load, as root, for so many seconds.
SPAN ?= 600
cluster-faults:
	FAULTS_SECONDS=$(SPAN) go test -count=1 -timeout 4h -v -run Faults ./test/cluster

# Nodes that lead mirrored queues fail under load, many times.
FAULTS ?= 200
mirror-faults:
	MIRROR_FAULTS=$(FAULTS) go test -count=1 -timeout 4h -v ./test/mirror

# Ten million messages in one queue: memory, disk, rates, time to start.
backlog:
	BACKLOG_COUNT=$(MESSAGES) go test -count=1 -timeout 1h -v -skip 'NewCopy|Mirror' ./test/backlog

# A queue of ten million messages gets a mirror, and one of five million while a publisher is busy.
copies:
	BACKLOG_COUNT=$(MESSAGES) go test -count=1 -timeout 1h -v -run 'NewCopy|Mirror' ./test/backlog
.PHONY: copies

# How fast persistent messages go through one node, three, and three that have copies.
RATES ?= 500000
rates:
	RATES_COUNT=$(RATES) go test -count=1 -timeout 1h -v -run Rates ./test/backlog

# Millions of delayed and expiring messages: memory, accuracy, restart.
delayed:
	AMQPD_LONG=1 go test -count=1 -timeout 30m -v -run 'ByTheMillion|ExpireAtOnce|ExpireOneByOne' ./broker

# The management API, metrics and the sampler with fifty thousand queues and two
# thousand connections.
scale:
	SCALE_QUEUES=50000 go test -count=1 -timeout 30m -v ./test/scale
