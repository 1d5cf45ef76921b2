# Start with `make run`, `make cluster` and `make test`, which need only Go. `make suites` runs the
# remaining checks; as root on Debian it installs what they need, and otherwise names what is missing.
# The other targets are longer versions of single tests, and measurements.

# golangci-lint runs vet, staticcheck and the other linters in .golangci.yml. Go builds it on first
# use, which takes a minute and a half, and caches it.
GOLANGCI = github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.15.0
FUZZTIME ?= 10m
ROUNDS ?= 200
# The timeout for the tests of one package, long enough for a slow and busy laptop.
PATIENCE ?= 40m
MESSAGES ?= 10000000

.PHONY: run cluster build test fetch fetch-modules lint unit unit-plain unit-race unit-race-rest unit-in-cluster system tested slow suites clients suites-elsewhere behaviour-mirrored fuzz docs enumerate powercut crash cluster-faults mirror-faults delayed backlog rates rates-against stream-rates scale sim mutants model

run:
	go run ./cmd/amqpd

# Three nodes on this machine, until Ctrl-C.
cluster: build
	@packaging/local-cluster ./amqpd amqpd-cluster

build:
	go build -trimpath -o amqpd ./cmd/amqpd

# Renews the CPU profile by which the compiler optimizes the binary. Run it after changing the hot path, and before a release.
profile: build
	packaging/profile ./amqpd
.PHONY: profile

# Builds a release in dist: Debian packages, archives and checksums.
VERSION ?= $(shell sed -n 's/^var version = "\(.*\)"/\1/p' cmd/amqpd/version.go)
package:
	packaging/package $(VERSION) dist
.PHONY: package

# Every test that needs only Go, once. The budget is ten minutes on two cores with an empty build cache.
test: fetch-modules tested
	@$(MAKE) --no-print-directory -j2 unit-plain unit-race

# All other checks, cheapest first. The second passes and the system tests mostly wait, so they share the cores.
suites: fetch lint api tested
	test/suites/system-packages
	@$(MAKE) --no-print-directory -j2 unit-race-rest unit-in-cluster behaviour-4 system
	test/suites/all

# All Go tests of `make test` and `make suites`, without installing anything.
unit: test
	@$(MAKE) --no-print-directory -j2 unit-race-rest unit-in-cluster behaviour-4 system

# Downloads, with retries. The client suites fetch their own dependencies.
fetch-modules:
	test/again go list -test -deps ./... >/dev/null
fetch: fetch-modules
	test/again go run $(GOLANGCI) version
	test/again test/api/check fetch

lint:
	@test -z "$$(gofmt -l .)" || { echo "gofmt would change:"; gofmt -l .; exit 1; }
	go run $(GOLANGCI) run ./...
	go mod tidy -diff

# Checks that every exported Go name of a release still works.
api:
	test/api/check
.PHONY: api

# The race detector makes a test about six times as expensive, so the packages fall into groups:
#   CORE    the broker and its concurrent parts. `make test` runs them under the race detector.
#   SERIAL  never run under it, because it would find nothing: packages without goroutines, and the
#           tests in test/, whose broker is another process (except in test/powercut).
#   others  `make test` runs them without it, and `make suites` again with it. That includes the
#           store, which checks only a sample of its crash points under the race detector.
#   SYSTEM  need programs other than Go, so only `make suites` runs them.
CORE = ^amqpd/(broker|protocol|message|exchange|kv|disk|memory|audit|test/powercut)(/|$$)
SERIAL = ^amqpd/(amqp|policy|queue|schedule|cluster/meta|mirror|test)(/|$$)
SYSTEM = ^amqpd/test/(containers|manual)$$
RACING = $$(go list ./... | grep -vE '$(SERIAL)') ./test/powercut
PLAIN = $$(go list ./... | grep -E '$(SERIAL)' | grep -v powercut) ./store
# These packages spend most of their time waiting, so they start first and overlap with the others.
WAITING = ./test/cluster ./test/abuse ./test/scale ./cluster
# Vet is part of lint. With cmd/amqpd/default.pgo, the tests of that package would compile everything once more.
GOTEST = go test -vet=off -pgo=off -timeout $(PATIENCE)
# Go disables cgo if it finds no C compiler, and the race detector needs cgo.
RACE = $(if $(filter 1,$(shell go env CGO_ENABLED)),-race)

unit-plain:
	$(GOTEST) -p 4 $(WAITING) $$(go list ./... | grep -vE '$(CORE)|$(SYSTEM)')
unit-race:
	@test -n "$(RACE)" || echo "No C compiler was found, or cgo is disabled: running without the race detector."
	$(GOTEST) $(RACE) $$(go list ./... | grep -E '$(CORE)')
unit-race-rest:
	$(GOTEST) -race $$(go list ./... | grep -vE '$(CORE)|$(SERIAL)')
	$(GOTEST) -race -run Beside ./cluster/meta

# The broker's tests again, each on the only node of a cluster, and test/behaviour again with the
# clients on one node and the queues on another.
unit-in-cluster:
	BROKER_IN_CLUSTER=1 $(GOTEST) ./broker
	AMQPD_BINARY=$(CURDIR)/test/elsewhere $(GOTEST) -count=1 ./test/behaviour

# test/behaviour again, with the defaults of RabbitMQ 4.
behaviour-4: tested
	AMQPD_RABBITMQ_GENERATION=4 $(GOTEST) -count=1 ./test/behaviour
.PHONY: behaviour-4

# The tests that use containers, network namespaces, mounted disks or Python. Many skip without root.
system: tested
	$(GOTEST) -count=1 ./test/cluster ./test/containers ./test/manual ./test/mirror ./test/disk ./test/commands ./test/logins

# The binary that the tests start, built once for all of them.
tested:
	go build -o amqpd ./cmd/amqpd
test unit behaviour-4 system slow suites clients: export AMQPD_BINARY = $(CURDIR)/amqpd

# Lists the tests that use the most CPU time.
slow: tested
	go run ./test/slow -most 7m -plain "$(PLAIN)" $(RACING)

# Runs tests on a build that pauses wherever another goroutine could interleave.
PAUSED ?= $(RACING) ./test/...
pauses:
	go run ./test/pauses -timeout $(PATIENCE) $(PAUSED)
.PHONY: pauses

# The last step of `make suites` alone: real clients and the browser, each against its own node.
clients: tested
	test/suites/all

# The same with the clients on one node of a cluster and the queues on another.
suites-elsewhere: tested
	AMQPD_BINARY=$(CURDIR)/test/elsewhere test/suites/all

# test/behaviour on queues that have a replica on another node.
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

# Regenerates the parts of the docs that come from tables in the code.
docs:
	go test -vet=off -pgo=off ./cmd/amqpd ./ctl ./mgmt/metrics -run Docs -update

# Power cuts and I/O errors at every disk operation of the store, with more seeds and disk images.
enumerate:
	AMQPD_LONG=1 go test -count=1 -timeout 2h -v -run 'Enumerated|EveryOperation' ./store

# Simulates the replication of queues and streams with many seeds. A failing seed is printed and can be replayed.
SEEDS ?= 10000
sim:
	go test -count=1 -timeout 2h -v -run Simulation ./mirror -sim.seeds=$(SEEDS)

# Removes each rule of the replication protocol in turn; the simulation must fail every time.
mutants:
	AMQPD_LONG=1 go test -count=1 -timeout 4h -v -run Mutants ./mirror

# Checks every state of the replication model, with larger bounds.
model:
	AMQPD_LONG=1 go test -count=1 -timeout 4h -v ./test/model/...

# Power cuts of a whole broker under load, with many seeds.
powercut:
	POWERCUT_ROUNDS=$(ROUNDS) go test -count=1 -timeout 4h -v ./test/powercut

# A node must start and keep writing on each of FILES damaged history files.
FILES ?= 300
damaged-history:
	HISTORY_FILES=$(FILES) go test -count=1 -timeout 1h -v -run DamagedHistory ./test/disk
.PHONY: damaged-history

# Mixed traffic on a volume of 1 GB with the memory of a 256 MiB container. Needs root, or PRESSURE_VOLUME.
pressure: SEEDS = 50
pressure:
	PRESSURE_SEEDS=$(SEEDS) PRESSURE_MB=1000 PRESSURE_ALARM=10 go test -count=1 -timeout 4h -v ./test/pressure
.PHONY: pressure

# kill -9 under load, many times.
crash:
	CRASH_ROUNDS=$(ROUNDS) go test -count=1 -timeout 4h -v ./test/crash

# Interrupted migrations of random queues and policies. With MIGRATE_FROM and MIGRATE_FROM_HTTP the source
# is a dedicated RabbitMQ: see test/migrate/doc.go.
migrations:
	MIGRATE_ROUNDS=$(ROUNDS) go test -count=1 -timeout 4h -v ./test/migrate
.PHONY: migrations

# Kills, stops and partitions three nodes under load for SPAN seconds. Needs root.
SPAN ?= 600
cluster-faults:
	FAULTS_SECONDS=$(SPAN) go test -count=1 -timeout 4h -v -run Faults ./test/cluster

# NODES nodes that start at the same moment must form one cluster.
NODES ?= 25
cluster-at-once:
	FORM_NODES=$(NODES) go test -count=1 -v -run Forming_AtOnce ./test/cluster
.PHONY: cluster-at-once

# Makes the leaders of replicated queues fail FAULTS times under load. A client that uses only healthy
# nodes must not stall for STALL_MS. Needs root, and strace, tc and nft for the gray failures.
FAULTS ?= 200
STALL_MS ?= 500
mirror-faults:
	MIRROR_FAULTS=$(FAULTS) MIRROR_STALL_MS=$(STALL_MS) go test -count=1 -timeout 4h -v $(if $(MIRROR_ONLY)$(MIRROR_BROKER),-run Faults) ./test/mirror

# Ten million messages in one queue: memory, disk, rates, time to start.
backlog:
	BACKLOG_COUNT=$(MESSAGES) go test -count=1 -timeout 1h -v -skip 'NewCopy|Mirror|Backup|Stream|Waiting' ./test/backlog

# Ten thousand streams with a message a second each, and one stream of 20 GB: memory, the start after
# kill -9, a seek by time and a replay.
streams:
	STREAMS_COUNT=10000 STREAMS_SECONDS=150 STREAM_MB=20000 go test -count=1 -timeout 1h -v -run Stream ./test/backlog
.PHONY: streams

# Syncs a new replica: ten million messages without clients, and five million with a busy publisher.
copies:
	BACKLOG_COUNT=$(MESSAGES) go test -count=1 -timeout 1h -v -run 'NewCopy|Mirror' ./test/backlog
.PHONY: copies

# Backs up a replicated queue of MESSAGES messages under load, and restores it on another cluster.
backup:
	BACKLOG_COUNT=$(MESSAGES) go test -count=1 -timeout 1h -v -run Backup ./test/backlog
.PHONY: backup

# The scenarios of `amqpd bench` on one node and on three, beside the RabbitMQ whose start script is RABBITMQ_SERVER.
# Rewrites the table and the chart of docs/performance.md.
RABBITMQ_SERVER ?= rabbitmq-server
bench:
	RABBITMQ_SERVER=$(RABBITMQ_SERVER) go test -count=1 -timeout 1h -v -run BesideRabbitMQ ./test/bench
.PHONY: bench

# The shares of 64 producers and of 64 consumers, and the latency of a paced client beside a flood.
fairness:
	BENCH_MS=5000 go test -count=1 -timeout 1h -v -run Fairness ./test/bench
.PHONY: fairness

# Memory and CPU time of CONNECTIONS connections with a consumer each, or as many as the limit of open files allows.
CONNECTIONS ?= 100000
connections:
	CONNECTIONS=$(CONNECTIONS) CONNECTIONS_IDLE_SECONDS=$(or $(IDLE),300) go test -count=1 -timeout 1h -v -run Connection ./test/bench
.PHONY: connections

# Three nodes under a mixed load with churn for 30 minutes: no message is lost, and memory, disk, goroutines and files stay flat.
SOAK_SECONDS ?= 1800
soak:
	SOAK_SECONDS=$(SOAK_SECONDS) go test -count=1 -timeout 0 -v ./test/soak
.PHONY: soak

# Throughput of persistent messages through one node, three nodes, and a queue with three replicas.
rates:
	BENCH_MS=$(or $(BENCH_MS),2000) go test -count=1 -timeout 1h -v -run '^TestRates$$' ./test/bench

# The stream protocol's rates and CPU time. STREAM_OTHER=host:5552 STREAM_OTHER_PID=n measures RabbitMQ beside it.
stream-rates:
	STREAM_COUNT=5000000 go test -count=1 -timeout 1h -v -run Rates ./test/streams

# `make rates` against another build: make rates-against BASE=/path/to/amqpd
rates-against:
	RATES_BASE=$(BASE) go test -count=1 -timeout 1h -v -run RatesAgainst ./test/bench

# Millions of delayed and expiring messages: memory, accuracy, restart.
delayed:
	AMQPD_LONG=1 go test -count=1 -timeout 30m -v -run 'ByTheMillion|ExpireAtOnce|ExpireOneByOne' ./broker

# MESSAGES delayed messages and remembered keys: memory, accuracy and the start after kill -9. Then the rates with
# deduplication and with groups, beside a plain queue's.
waiting:
	go test -run '^$$' -bench Memory -benchtime 1x ./queue
	WAITING_COUNT=$(MESSAGES) go test -count=1 -timeout 1h -v -run 'Waiting_(Delayed|Remembered)' ./test/backlog
	WAITING_COUNT=1000000 RATES_PAIRS=9 go test -count=1 -timeout 1h -v -run Waiting_Rates ./test/backlog
.PHONY: waiting

# The management API, metrics and the sampler with fifty thousand queues and two
# thousand connections.
scale:
	SCALE_QUEUES=50000 go test -count=1 -timeout 30m -v ./test/scale

# MQTT's CPU time and memory. MQTT_OTHERS="name,host:port,pid ..." measures running brokers beside it.
mqtt-rates:
	MQTT_SECONDS=$(or $(MQTT_SECONDS),4) go test -count=1 -timeout 1h -v -run Rates ./test/mqtt
.PHONY: mqtt-rates

# Federation to and from a RabbitMQ that has the plugins rabbitmq_federation and rabbitmq_federation_management.
# RABBITMQ is its AMQP and HTTP address, such as localhost:5672,localhost:15672. The tests rename it and empty its vhost "/".
federation-rabbitmq:
	$(if $(RABBITMQ),,$(error set RABBITMQ to the AMQP and HTTP address of a RabbitMQ whose data may be deleted))
	FEDERATION_RABBITMQ=$(RABBITMQ) go test -count=1 -timeout 1h -v -run RabbitMQ ./test/federation
.PHONY: federation-rabbitmq

# Federation links through FAULTS cuts, crashes, freezes and, as root, partitions, accounting for every message.
federation-faults:
	FEDERATION_FAULTS=$(FAULTS) go test -count=1 -timeout 4h -v -run Ledger ./test/federation
.PHONY: federation-faults

# The CPU time of a federation link per message, also beside RABBITMQ and SECOND_RABBITMQ if those are set, and of 1,000 idle links.
federation-rates:
	FEDERATION_RATES=1 FEDERATION_RABBITMQ=$(RABBITMQ) go test -count=1 -timeout 1h -v -run Rates ./test/federation
.PHONY: federation-rates

# MQTT's ledgers through FAULTS lost connections, crashes and failovers each, and 10,000 devices that reconnect at once.
mqtt-faults:
	MQTT_FAULTS=$(FAULTS) MQTT_DEVICES=10000 go test -count=1 -timeout 4h -v -run 'Ledger|Devices' ./test/mqtt
.PHONY: mqtt-faults

# Shovels through FAULTS cut connections, crashes, freezes and partitions each, accounting for every message.
link-faults: FAULTS = 20
link-faults:
	LINK_FAULTS=$(FAULTS) go test -count=1 -timeout 4h -v -run TestLedger ./test/links
.PHONY: link-faults

# 10,000 logins at once through each login backend. Needs slapd.
login-burst:
	LOGINS_BURST=10000 go test -count=1 -timeout 1h -v -run Burst ./test/logins
.PHONY: login-burst

# The cases of test/logins that describe RabbitMQ 4.2.5, against the one whose start script is RABBITMQ_SERVER. Needs slapd.
logins-against:
	LOGINS_SERVER=$(RABBITMQ_SERVER) go test -count=1 -timeout 1h -v -run LikeRabbitMQ ./test/logins
.PHONY: logins-against

# Shovels and their ledger with a RabbitMQ 4 at the far end. RABBIT4 names where conda-forge has installed it.
link-rabbitmq:
	LINK_RABBITMQ=1 go test -count=1 -timeout 1h -v -run RabbitMQ ./test/links
.PHONY: link-rabbitmq

# The CPU time of a shovel per message beside that RabbitMQ, and of 1,000 idle shovels.
link-rates:
	LINK_RATES=1 go test -count=1 -timeout 1h -v -run Rates ./test/links
.PHONY: link-rates
