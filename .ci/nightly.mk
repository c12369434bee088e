# The long checks. "make nightly-KIND" runs the target KIND of this file through .ci/nightly, which
# sets SEED, the build flags and a time limit. The nightly workflow has one job for each kind.
#
# Each kind does a fixed amount of work. Split a kind that needs more than 15 minutes on two cores.
# A kind whose name ends in "rest" takes all that its siblings leave, so new tests need no entry here.

SHELL       := bash
.SHELLFLAGS := -euo pipefail -c

KILLS ?= 50
SOAK  ?= 13m

previous  := $(shell tail -n 1 .ci/releases | cut -d ' ' -f 1)
scenarios := cluster functions locks ownership placement process records recovery
quarters  := 0 1 2 3

# These ranges divide a test's seeds by their last digit.
seed_digits := 0-3 4-6 7-9

kinds := \
	mixed mixed-programs \
	lab lab-mixed $(LASTING:%=lasting-%) \
	virtual virtual-lasting virtual-work virtual-asleep virtual-rest mutants replay \
	sick-work sick-crashes sick-crashes-rest sick-disks sick-rest $(scenarios:%=scenario-%) \
	$(seed_digits:%=scenario-moves-%) scenario-own-0 scenario-own-1 scenario-damage \
	model-walks model-rest cron-stories deep-programs deep-public deep-log deep-rest \
	$(quarters:%=race-%) race-rest fuzz newest newest-quick stranger modules soak \
	deploying kubernetes kubernetes-rest etcd proxy browser benchmarks

.PHONY: list $(kinds)

list:
	@printf '%s\n' $(kinds)

deep  = OARLOCK_NIGHTLY=1 OARLOCK_SEED=$(SEED) OARLOCK_KILLS=$(KILLS) .ci/gotest
mixed = OARLOCK_MIXED=1 $(deep)
lab   = go run ./bench/chaos -time 90s
need  = . .ci/debian.sh && need_program

# $(call seeds,N) selects N seeds of the virtual fault lab.
seeds = OARLOCK_SEEDS=$(SEED)-$$(($(SEED) + $(1) - 1))

# Without micromamba, Kubernetes and etcd must be on the PATH.
conda = if bin=$$(.ci/conda kubernetes); then PATH=$$bin:$$PATH; fi;

# The previous release

mixed:
	$(mixed) node/internal/compat -parallel 4

mixed-programs:
	dirs=$$(git grep -l '^func TestMixed' -- '*_test.go' | xargs dirname | sort -u | grep -vx node/internal/compat); \
	for dir in $$dirs; do \
		$(mixed) $$dir -run ^TestMixed; \
	done

# The fault lab

lab:
	$(lab) -seed $(SEED) -busy 4 -sync-delay 5ms
	$(lab) -seed $$(($(SEED) + 1)) -aged
	$(lab) -seed $$(($(SEED) + 2))
	$(lab) -seed $$(($(SEED) + 3))

lab-mixed:
	$(lab) -seed $(SEED) -release $(previous)

$(LASTING:%=lasting-%): lasting-%:
	$(MAKE) chaos-lasting-$*

virtual:
	$(call seeds,100) $(deep) bench/chaos -run ^TestOperator

virtual-lasting:
	$(call seeds,1) $(deep) bench/chaos -run '^TestLasting$$' -skip /failing-work

virtual-work:
	$(call seeds,1) $(deep) bench/chaos -run '^TestLasting$$/failing-work'

virtual-asleep:
	$(call seeds,1) $(deep) bench/chaos -run ^TestLasting.

virtual-rest:
	$(call seeds,5) $(deep) bench/chaos -skip '^Test(Operator|Lasting)'

mutants:
	go run ./bench/chaos/mutants -seed $(SEED)

# The kind "virtual" remains, because replay never switches goroutines between atomic operations.
# The last command runs its single seed twice, and fails if the runs differ.
replay:
	$(deep) node/nodetest/replay
	go run ./node/nodetest/replay -tags integration -seed $$(($(SEED) + 1))-$$(($(SEED) + 199)) -run '^TestOperator$$' ./bench/chaos
	go run ./node/nodetest/replay -tags integration -seed $(SEED) -run '^TestOperator$$' ./bench/chaos 2>&1 | \
		awk '{ print } /does not repeat/ { differs = 1 } END { exit differs }'

# The ordinary tests with more seeds and cases

work_tests  := ^TestFailingWork
crash_tests := ^TestCrash
put_test    := ^TestCrash_AtAnyWrite$$
disk_tests  := ^Test(Damage|Disk)
move_tests  := ^TestReplicas_MoveUnderFaults

sick-work:
	$(deep) node/internal/scenario/sick -run '$(work_tests)'

sick-crashes:
	$(deep) node/internal/scenario/sick -run '$(put_test)'

sick-crashes-rest:
	$(deep) node/internal/scenario/sick -run '$(crash_tests)' -skip '$(put_test)'

sick-disks:
	$(deep) node/internal/scenario/sick -run '$(disk_tests)'

sick-rest:
	$(deep) node/internal/scenario/sick -skip '$(work_tests)|$(crash_tests)|$(disk_tests)'

$(scenarios:%=scenario-%): scenario-%:
	$(deep) node/internal/scenario/$* -skip '$(move_tests)'

$(seed_digits:%=scenario-moves-%): scenario-moves-%:
	$(deep) node/internal/scenario/placement -run '$(move_tests)/[$*]$$'

# scenario-process has time for only a third of this test's 200 random faults.
scenario-own-0 scenario-own-1:
	$(deep) node/internal/scenario/process -run ^TestProcesses_Own

# The tag adds the rebuilds of real processes.
scenario-damage:
	$(deep) node/internal/scenario/damage -tags integration,nightly

model-walks:
	$(deep) node/internal/shard/owner -run ^TestModel_Walks

model-rest:
	$(deep) node/internal/shard/owner -skip ^TestModel_Walks

cron-stories:
	$(deep) node/cron -run '$(story_tests)'

# These packages and tests have kinds of their own.
covered := bench/chaos node/nodetest/replay $(addprefix node/internal/,compat raft/raftlog shard/owner scenario/sick scenario/damage $(scenarios:%=scenario/%))
module_tests := ^Test(Beside|Embedding_Replacements)
proxy_tests  := ^TestRolloutBehindHAProxy
story_tests  := ^TestTimeline_Stories

deep_tests = $(deep) . -skip '^TestMixed|$(module_tests)|$(proxy_tests)|$(story_tests)'
packages  := go list ./... | grep -v $(covered:%=-e '/oarlock/%$$')
programs  := /oarlock($$|/bench|/docs|/examples)

deep-programs:
	$(deep_tests) $$($(packages) | grep -E '$(programs)')

deep-public:
	$(deep_tests) $$($(packages) | grep -vE '$(programs)|/internal/')

deep-log:
	$(deep) node/internal/raft/raftlog

deep-rest:
	$(deep_tests) $$($(packages) | grep -vE '$(programs)' | grep /internal/)

# Other builds

$(quarters:%=race-%): race-%:
	.ci/race all $*

race-rest:
	.ci/race all rest
	. .ci/raceflags.sh && .ci/gotest node/fence/sqltest "$${race_flags[@]}" ./...

# Go 1.26 sometimes reports the end of the time as a failure (go.dev/issue/75804).
fuzz:
	.ci/newest-go $(MAKE) fuzz FUZZTIME=10s

newest:
	.ci/newest-go .ci/gotest . ./...

newest-quick:
	.ci/newest-go .ci/gotest . -tags= ./...

# The quick tests in the shell that ran the README's example, with a space in TMPDIR, and without cgo or root.
# In a user namespace, root loses its privileges and keeps Go's caches.
stranger:
	settings=$$(grep -m 1 '^export OARLOCK_' README.md); eval "$$settings"; \
	temp=$$(mktemp -d -t 'with space.XXXXXX'); trap 'rm -rf "$$temp"' EXIT; \
	user=; [ "$$(id -u)" != 0 ] || user='unshare --map-user=1000 --map-group=1000'; \
	TMPDIR=$$temp CGO_ENABLED=0 $$user .ci/gotest . -tags= ./...

# The newest releases of some common modules need the newest Go.
modules:
	.ci/newest-go env $(deep) . -run '$(module_tests)'
	$(deep) docs -run '$(module_tests)'

# Real processes and other programs

soak:
	OARLOCK_SOAK=$(SOAK) .ci/gotest node/internal/compat -run ^TestSoak

deploying:
	$(need) pg_createcluster postgresql
	$(deep) examples/outbox -run ^TestDeploying
	$(deep) examples/outbox -run ^TestLoop_Processes
	$(deep) examples/outbox -run ^TestLoop_Nights

# Each kind runs three of the test's six lanes. Six clusters at once starve two cores, and leases expire.
deployment_tests := ^TestControllers/^(deployment|delete-all|crashing|scaling|total-loss|recovery)$$

kubernetes:
	$(conda) $(deep) examples/kubernetes/check -run '$(deployment_tests)'
	if bin=$$(.ci/conda compose); then PATH=$$bin:$$PATH; fi; $(deep) examples/kubernetes/check -run ^TestCompose_

kubernetes-rest:
	$(conda) $(deep) examples/kubernetes/check -run ^TestControllers -skip '$(deployment_tests)'

# Each test runs alone, so that a skipped test fails the kind.
etcd:
	$(need) pg_createcluster postgresql
	$(need) patroni patroni
	$(deep) node/etcdapi/conformance
	$(conda) names=$$(grep -hoP '^func \KTest\w+(?=.t )' node/etcdapi/conformance/nightly/*_test.go); \
	for name in $$names; do \
		.ci/gotest node/etcdapi/conformance/nightly -tags nightly -run "^$$name\$$"; \
	done

proxy:
	$(need) haproxy haproxy
	$(deep) bench/forward -run '$(proxy_tests)'

browser:
	$(need) chromium chromium
	$(deep) node/admin/browsertest ./...

# Every benchmark program at its smallest size. The figures mean nothing.
benchmarks:
	$(need) wrk wrk
	$(need) redis-server redis-server
	$(need) /usr/share/zookeeper/bin/zkServer.sh zookeeper
	$(need) pg_createcluster postgresql
	go run ./bench -check
	go run ./bench -stress -check
	go run ./bench -overload -check -run ' 2x'
	go run ./bench/crdt -nodes 3 -rounds 1 -write 1s -partition 1s
	go run ./bench/forward -rounds 1 -time 1s -streams 10
	go run ./bench/moves -rounds 1 -mib 1 -shards 1 -log 1 -timers 1 -departed 1
	go run ./bench/pool -rounds 1 -workers 4 -partitions 256 -run join,kill,double
	go run ./bench/tasks -rounds 1 -tasks 30 -per-key 30 -on-demand 30 -partitions 16
	go -C examples/outbox test -tags integration,nightly -run '^$$' -bench . -benchtime 1x
	go build -o .ci/tools/oarlock ./node/cmd/oarlock
	go -C node/etcdapi/conformance build -o "$$PWD/.ci/tools/etcd" go.etcd.io/etcd/server/v3
	go -C node/etcdapi/conformance build -o "$$PWD/.ci/tools/etcdctl" go.etcd.io/etcd/etcdctl/v3
	PATH=$$PWD/.ci/tools:$$PATH go run ./bench/lock -rounds 1 -runs 1
	go -C bench/peers build ./footprint/...
	go -C bench/peers run . -check
	go -C bench/peers run . -overload -check -run ' 2x'
	go -C bench/peers run ./backup -rounds 1 -mib 1
	go -C bench/peers run ./calls -rounds 1 -time 100ms -outage 2s -rate 20
	go -C bench/peers run ./conditions -grace 1s -time 2s -kill calm
	for mode in calls sends alarms memory; do \
		go -C bench/peers run ./entities -rounds 1 -round 200ms -callers 6 -keys 100 -entities 1000 $$mode; \
	done
	go -C bench/peers run ./limit -rounds 0 -callers 6 # The comparison would need three other servers.
