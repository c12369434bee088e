# Every target works from a clean checkout. docs/internals/checks.md lists what the nightly targets need.

GO       ?= go
FUZZTIME ?= 30s
BENCH    ?= .
PKGS     ?= ./...
COUNT    ?= 6
RUNS     ?= 50
LASTING  ?= dead slow-links lossy-links pauses crash-loop low-disk slow-disk all-slow-disks all-busy failing-work
BENCHSTAT = v0.0.0-20260908200009-22c9c6c9d4da

export LASTING
NIGHTLY = $(shell MAKEFLAGS= $(MAKE) -s -f .ci/nightly.mk list LASTING="$(LASTING)")

.PHONY: test race lint generate bench bench-compare bench-results chaos-short chaos-lasting mutants nightly nightly-list repeat fuzz ci

test: ## the quick tests and the integration tests of every module
	@set -e; for module in $$(git ls-files go.mod '*/go.mod' | xargs -n 1 dirname | sort); do \
		$(GO) -C $$module test -tags integration ./...; \
	done

race: ## the library under the race detector, up to an hour on two cores
	.ci/race all
	$(GO) -C node/fence/sqltest test -tags integration -race ./...

lint: ## gofmt, vet and, where .ci/run has built it, golangci-lint
	@out=$$(gofmt -l $$(git ls-files '*.go')); if [ -n "$$out" ]; then echo "gofmt:"; echo "$$out"; exit 1; fi
	$(GO) vet -tags integration,nightly ./...
	@for l in .ci/tools/golangci-lint-*; do if [ -x "$$l" ]; then "$$l" run ./...; fi; done

generate: ## the generated files, which are committed
	$(GO) generate ./...

bench: ## the Go benchmarks of every package
	$(GO) test -tags integration -run '^$$' -bench '$(BENCH)' -benchmem $(PKGS)

bench-compare: ## benchstat of commit OLD and this tree, COUNT rounds; filter with BENCH and PKGS
	@test -n "$(OLD)" || { echo "give OLD=REVISION"; exit 2; }
	@set -e; dir=$$(mktemp -d); \
	trap 'git worktree remove --force "$$dir/tree" || true; rm -rf "$$dir"' EXIT; trap 'exit 1' INT TERM; \
	git worktree add -q --detach "$$dir/tree" "$(OLD)"; \
	for i in $$(seq $(COUNT)); do \
		(cd "$$dir/tree" && $(GO) test -tags integration -run '^$$' -bench '$(BENCH)' -benchmem $(PKGS)) >>"$$dir/old.txt"; \
		$(GO) test -tags integration -run '^$$' -bench '$(BENCH)' -benchmem $(PKGS) >>"$$dir/new.txt"; \
	done; \
	$(GO) run golang.org/x/perf/cmd/benchstat@$(BENCHSTAT) "old=$$dir/old.txt" "new=$$dir/new.txt"

bench-results: ## hours: all of bench and of bench/peers, written to bench/results. The machine must be idle
	$(GO) run ./bench -full -results bench/results
	cd bench/peers && $(GO) run . -full -results ../results

chaos-short: ## the fault lab for 30 s
	$(GO) run ./bench/chaos -time 30s

chaos-lasting: $(LASTING:%=chaos-lasting-%) ## each lasting fault, 4 to 6 minutes each; -j runs several

chaos-lasting-%:
	$(GO) run ./bench/chaos -lasting $* -nodes 3 -shards 16 -load 0.2 -snapshot-entries 0 -time 100s $(SEED:%=-seed %)

mutants: ## breaks one safety rule at a time and expects the fault lab to notice, about 15 minutes
	$(GO) run ./bench/chaos/mutants

nightly: ## hours: every kind of long check, also after one has failed
	@$(MAKE) --no-print-directory -k $(NIGHTLY:%=nightly-%)

nightly-list: ## the kinds of long check
	@printf '%s\n' $(NIGHTLY)

nightly-%: ## one kind; ROUNDS multiplies its seeds, and SEED repeats a run
	@.ci/nightly $(MAKE) --no-print-directory -f .ci/nightly.mk $*

repeat: ## the whole suite RUNS times in a row, about 7 minutes each
	.ci/repeat $(RUNS)

# By default, Go may spend a minute on minimizing one new input, which leaves no time for fuzzing.
fuzz: ## each fuzz target for FUZZTIME
	@set -e; targets=$$(git grep --untracked -oE '^func Fuzz[A-Za-z0-9_]+' -- '*_test.go'); \
	echo "$$targets" | while read -r file name; do \
		echo "$${file%/*} $$name"; \
		$(GO) -C "$${file%/*}" test -tags integration -run "^$$name\$$" -fuzz "^$$name\$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 100x; \
	done

ci: ## what a change must pass; a release needs ".ci/run all"
	.ci/run
