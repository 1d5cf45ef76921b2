# Start with `make run`, `make cluster` and `make test`, which need only Go. `make help` lists the targets,
# and `make long` the long runs. This file must work with GNU make 3.81, which macOS ships.

# golangci-lint runs vet, staticcheck and the other linters in .golangci.yml. Go builds it on first
# use, which takes a minute and a half, and caches it.
GOLANGCI = github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.15.0
# The timeout for the tests of one package, long enough for a slow and busy laptop. PATIENCE is its older name.
TEST_TIMEOUT ?= $(or $(PATIENCE),40m)
VERSION ?= $(shell sed -n 's/^var version = "\(.*\)"/\1/p' cmd/amqpd/version.go)

.PHONY: run cluster build package profile docs help test suites unit lint api clients system long
.PHONY: fetch fetch-modules tested unit-plain unit-race unit-race-rest unit-in-cluster behaviour-4

run: build ## one node on this machine, until Ctrl-C
	@./amqpd

cluster: build ## three nodes on this machine, until Ctrl-C
	@packaging/local-cluster ./amqpd amqpd-cluster

build: ## the binary ./amqpd
	go build -trimpath -o amqpd ./cmd/amqpd

package: ## a release in dist: Debian packages, archives and checksums
	packaging/package $(VERSION) dist

# Run it after changing the hot path, and before a release.
profile: build ## renew the CPU profile by which the compiler optimizes the binary
	packaging/profile ./amqpd

docs: ## regenerate the parts of the docs that come from tables in the code
	go test -vet=off -pgo=off ./internal/config ./ctl ./mgmt/metrics ./policy -run Docs -update

help: ## this list
	@awk -F ':.* ## ' '/^[a-z0-9-]+:.* ## / { printf "make %-16s %s\n", $$1, $$2 }' Makefile

test: fetch-modules tested ## every test that needs only Go
	@$(MAKE) --no-print-directory unit-plain

# Cheapest first. The second passes and the system tests mostly wait, so they share the cores.
suites: fetch lint api tested ## all other checks; as root on Debian it installs what they need
	test/suites/system-packages
	@$(MAKE) --no-print-directory -j2 unit-race system unit-in-cluster behaviour-4
	test/suites/all

unit: test ## all Go tests of `make test`, `make suites` and `make unit-race-rest`, without installing anything
	@$(MAKE) --no-print-directory -j2 unit-race-rest unit-race unit-in-cluster behaviour-4 system

# Downloads, with retries. The client suites fetch their own dependencies.
fetch-modules:
	test/again go list -test -deps ./... >/dev/null
fetch: fetch-modules
	test/again go run $(GOLANGCI) version
	test/again test/api/check fetch

lint: ## gofmt, golangci-lint, vet for macOS and go mod tidy
	@test -z "$$(gofmt -l .)" || { echo "gofmt would change:"; gofmt -l .; exit 1; }
	go run $(GOLANGCI) run ./...
	GOOS=darwin GOARCH=arm64 CGO_ENABLED=0 go vet -pgo=off ./...
	go mod tidy -diff

api: ## check that every exported Go name of a release still works
	test/api/check

# The race detector makes a test about six times as expensive, so `make test` runs without it, and
# `make suites` runs the broker again with it. The packages fall into groups:
#   CORE    the broker and its concurrent parts: `make unit-race`.
#   SERIAL  never run under it, because it would find nothing: packages without goroutines, and the
#           tests in test/, whose broker is another process (except in test/powercut).
#   others  `make unit-race-rest`, a long run. The store checks only a sample of its crash points there.
#   SYSTEM  need programs other than Go, so only `make suites` runs them.
CORE = ^amqpd/(broker|protocol|message|exchange|kv|disk|memory|audit|test/powercut)(/|$$)
SERIAL = ^amqpd/(amqp|policy|queue|schedule|cluster/meta|mirror|test)(/|$$)
SYSTEM = ^amqpd/test/(containers|manual)$$
RACING = $$(go list ./... | grep -vE '$(SERIAL)') ./test/powercut
PLAIN = $$(go list ./... | grep -E '$(SERIAL)' | grep -v powercut) ./store
# These packages spend most of their time waiting, so they start first and overlap with the others.
WAITING = ./broker ./test/cluster ./test/scale ./test/mirror ./test/abuse ./test/backlog ./test/behaviour ./test/pressure ./test/mqtt
# Vet is part of lint. With cmd/amqpd/default.pgo, the tests of that package would compile everything once more.
GOTEST = go test -vet=off -pgo=off -timeout $(TEST_TIMEOUT)
# Go disables cgo if it finds no C compiler, and the race detector needs cgo.
RACE = $(if $(filter 1,$(shell go env CGO_ENABLED)),-race)

# Without a rate, the publishers of test/mirror take all cores for as long as its faults last. `make system` has none.
unit-plain:
	MIRROR_RATE=$(or $(MIRROR_RATE),200) $(GOTEST) -p 6 $(WAITING) $$(go list ./... | grep -vE '$(SYSTEM)')
unit-race: ## the broker and its concurrent parts, under the race detector
	@test -n "$(RACE)" || echo "No C compiler was found, or cgo is disabled: running without the race detector."
	$(GOTEST) $(RACE) -parallel 6 $$(go list ./... | grep -E '$(CORE)')
unit-race-rest: ## the other concurrent packages, under the race detector
	$(GOTEST) -race $$(go list ./... | grep -vE '$(CORE)|$(SERIAL)')
	$(GOTEST) -race -run Beside ./cluster/meta

# The broker's tests again, each on the only node of a cluster, and test/behaviour again with the
# clients on one node and the queues on another.
unit-in-cluster: tested ## the broker's tests and test/behaviour in a cluster
	BROKER_IN_CLUSTER=1 $(GOTEST) -parallel 6 ./broker
	AMQPD_BINARY=$(CURDIR)/test/elsewhere $(GOTEST) -count=1 ./test/behaviour

behaviour-4: tested ## test/behaviour with the defaults of RabbitMQ 4
	AMQPD_RABBITMQ_GENERATION=4 $(GOTEST) -count=1 ./test/behaviour

system: tested ## the tests with containers, network namespaces or Python; many skip without root
	$(GOTEST) -count=1 ./test/containers ./test/manual ./test/mirror ./test/commands ./test/logins
	$(GOTEST) -count=1 -run 'Faults|LinkBetween|Many' ./test/cluster

# The binary that the tests start, built once for all of them.
tested:
	go build -o amqpd ./cmd/amqpd
test unit behaviour-4 system slow suites clients: export AMQPD_BINARY = $(CURDIR)/amqpd

clients: tested ## real clients and the browser, each against its own node
	test/suites/all

long: ## list the long runs and measurements; NAME=crash starts one
	@$(if $(NAME),$(MAKE) --no-print-directory $(or $(filter $(NAME),$(LONG)),$(error no long run is named $(NAME); `make long` lists them)),$(LIST_LONG))

-include test/long.mk
