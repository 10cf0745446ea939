# The parts of .ci/nightly: first the table, then their functions. .ci/part runs one of them.

night_parts=() long_parts=()
declare -A about commands tests uses

# part NAME ABOUT COMMAND TESTS [USES] adds a part to the night. It must take less than 30 minutes on
# two cores, beside another part in the same checkout. TESTS and USES are pathspecs for -since. The part
# runs if a file in TESTS has changed, or code in USES other than tests. Without TESTS, -since never
# chooses it.
part() {
	night_parts+=("$1")
	describe "$@"
}

# long_part is part for -long. It has no limit of time.
long_part() {
	long_parts+=("$1")
	describe "$@"
}

describe() {
	about[$1]=$2
	commands[$1]=$3
	tests[$1]=$4
	uses[$1]=${5:-}
}

readonly log='go.mod go.sum wal segment index recovery internal :!internal/arch :!internal/compat :!internal/testkit/testreport'
readonly root="$log cmd examples fuzz bench :!fuzz/mutants :!fuzz/model :!bench/engines :!bench/peers"
readonly below_service="$log adapter/etcdraft adapter/prometheus adapter/s3"
readonly deployment='.goreleaser.yaml .ci/notices service/deploy :!service/deploy/chart :!service/deploy/*_test.go service/cmd/tidemark/banner.go service/cmd/tidemark/serve.go service/cmd/tidemark/systemd.go service/internal/hangup'
readonly everything='*.go *go.mod *go.sum *go.work'

part gate 'the gate itself, so that a release has passed both' 'bash .ci/run' ''
part lint 'go vet for five platforms, and staticcheck for the tools and the other systems' lint_everything "$everything .ci/checks.sh"
part log 'the log and walctl at scale ci, with Chromium and real write errors' log_at_ci "$log cmd bench" 'adapter/compress adapter/s3'
part crashes 'crashes, damage and kills at scale ci' crashes_at_ci "$root"
part model 'the log against its model, and linearizable histories' 'go test -C fuzz/model . -scale ci -timeout 30m' fuzz/model "$log"
part operator "each remedy that walctl prints, after each damage to each kind of log, and real bad sectors" obey_walctl 'bench/engines/operator bench/engines/internal/baddisk bench/engines/go.mod' "$log cmd adapter"
part old-age '2,000 short runs of each kind of log, on ext4' 'old_age ext4' 'bench/engines/oldage bench/engines/go.mod' "$log adapter"
part machines '2,000 histories of state machines, with codecs, copies and troubles' 'combinations_of Machine 1000' cmd "$log"
part queues '2,000 histories of queues, with codecs, copies and troubles' 'combinations_of Queue 1000' cmd "$log"
part kernel 'real file systems: power cuts, the simulated disk beside them, odd situations, and a soak' on_real_systems 'fuzz/kill fuzz/internal fuzz/world' "$log"
part nobody "the README's test command with Go 1.27, as the user nobody, on a tmpfs, with a space in its path" as_nobody "$root adapter/compress adapter/s3"
part wine 'the log and walctl for Windows' 'bash .ci/wine ./wal/... ./segment ./index ./recovery ./internal/... ./cmd/... -timeout 30m' "$log cmd .ci/wine"
part processors 'the format and recovery on arm64, 386 and s390x, which continue the logs of each other' on_other_processors 'index segment recovery internal/frontfile internal/testkit/refdecoder fuzz :!fuzz/mutants' "$log cmd"
part adapters 'the adapters at scale ci, with SeaweedFS' adapters_at_ci 'adapter .ci/seaweedfs bench/engines/etcdraft' "$log service"
part collector "the OpenTelemetry collector's own tests on adapter/otel, and a real collector with 20 kills and with unreadable items" with_collector 'adapter/otel bench/engines/otel bench/engines/internal/baddisk bench/engines/go.mod' "$log adapter/compress"
part service 'the server at scale ci, with Chromium, real write errors and the obedient operator' service_at_ci 'service docs/cluster' "$below_service cmd"
part committed '5,000 histories of transactions, backups, restores and forced promotions' committed_records service/cmd/tidemark "$below_service service"
part simulation 'the cluster with 1,000 seeds, and 3,000 with transactions' simulations service/internal/cluster "$below_service service"
part kafka "franz-go's suite, and Apache Kafka's clients, MirrorMaker and broker" with_kafka 'service/internal/apache service/internal/kafka' "$below_service service"
part rig 'each row of the fault rig, at a tenth of its size' 'rig 0.1 1a442383' service/faults "$below_service service"
part deploy 'the unit, the chart and the Compose file as processes, and updates on the API server of Kubernetes' deployments service/deploy "$below_service service"
part guest 'the packages under systemd, and the Compose file under Docker, in an emulated Debian' 'in_guest unit compose' "$deployment"
part tagging 'a release in a scratch clone, with its packages' 'bash .ci/try-release' '.ci .goreleaser.yaml *go.mod *go.sum *go.work'
part race-log 'the race detector for the core and walctl' race_log "$root"
part race-adapters 'the race detector for the adapters' race_adapters adapter "$log"
part race-service 'the race detector for the server' 'race service' service "$below_service"
part fuzz-log 'each fuzz target of the core, walctl and the adapters, for 10 s' fuzz_log "$root adapter"
part fuzz-service 'each fuzz target of the server, for 10 s' 'fuzz_modules service' 'service fuzz/run-targets.sh fuzz/own.sh' "$below_service"
part promises "the promises, with the crash tests of the last release's example" 'go test -C internal/compat ./... -run TestCore -timeout 30m' internal/compat "$log"
part install 'each line of docs/install.md, from a git URL and from a proxy' 'bash .ci/install' '.ci/install .ci/pin README.md docs/install.md' "$everything"

# No other part runs beside these.
readonly lone_parts=(
	gate     # writes generated code into the checkout, and fills the build cache for the others
	crashes  # keeps two cores busy for most of its 30 minutes
	rig      # compares latencies
	promises # must kill processes within milliseconds
	install  # removes Tidemark from the module cache
)

readonly long_test='-timeout 0 -v -scale long'
for n in 1 2 3 4; do
	long_part mutants-$n "a quarter of all mutants" "mutants -part $n/4" "$everything"
done
long_part faults 'each call of the log fails' "go test ./wal $long_test -run EveryFailingCall" "$log"
long_part lost-syncs 'what Open returns after a failed sync' "go test ./wal $long_test -run WhatOpenHandsOut" "$log"
long_part nested '1 million crashes during recovery' "go test ./fuzz $long_test -run RecoveryMayCrash -nested 1000000" "$root"
long_part kills '2,000 killed processes' "go test ./fuzz/kill $long_test -run KilledProcesses" "$root"
long_part copies '10,000 histories each of backups and of archives' "go test ./wal/internal/backup ./wal/archive $long_test" "$log"
long_part combinations '20,000 histories that combine the features of the library' long_combinations "cmd fuzz adapter/etcdraft $log"
long_part all-machines '20,000 histories of state machines' 'combinations_of Machine 10000' cmd "$log"
long_part all-queues '20,000 histories of queues' 'combinations_of Queue 10000' cmd "$log"
long_part etcdraft "10,000 seeds of etcdraft's simulation" "go test -C adapter/etcdraft . $long_test -run Simulation" adapter/etcdraft "$log"
for n in 1 2 3 4 5 6 7 8; do
	long_part crash-$n '1,250,000 images of crashes' "go test ./fuzz $long_test -run EveryCrashState -states 1250000 -part $n/8" "$root"
done
for name in ext4-ordered ext4-writeback ext4-journal ext4-no-journal xfs; do
	long_part power-$name '500 power cuts' "power_cuts -cuts 500 -powerfs $name" 'fuzz/kill fuzz/internal' "$log"
done
for name in ext4 xfs btrfs; do
	long_part guest-power-$name 'power cuts below the file system: 100 for a log, and 30 for a server' "guest_power_cuts $name" service/deploy/guest "$log service/internal/engine"
done
long_part guest-errors 'failed writes in chosen files of a log and a server, on ext4 and XFS' guest_write_errors service/deploy/guest "$log service/internal/engine"
# Together they try more than 100 million inputs.
for target in OpenDir:13m Rescue:13m RecoverStructured:13m OpScript:13m StreamOps:13m CrashScript:1000000x ReaderTail:1000000x \
	FrameDecode:20000000x GroupDecode:20000000x SegmentHeader:24000000x Front:20000000x IndexDecode:8000000x Differential:1000000x; do
	long_part "fuzz-${target%:*}" "that target of ./fuzz, for ${target#*:}" "fuzz/run-targets.sh ${target#*:} Fuzz${target%:*}" "$root"
done
long_part codecs 'the crash tests with five codecs' with_codecs 'fuzz :!fuzz/mutants adapter/compress' "$log"
long_part ppc64 'the format and recovery on a second big-endian processor' 'on_other_processors ppc64' 'index segment recovery internal/frontfile internal/testkit/refdecoder fuzz :!fuzz/mutants' "$log cmd"
long_part repeats 'each quick concurrent test of the core, 1,000 times with 1, 2 and 8 processors' 'env TMPDIR=/dev/shm bash .ci/repeat' "$root .ci/repeat"
long_part all-old-age '2,000 short runs of each kind of log, on XFS and btrfs' 'old_age xfs btrfs' 'bench/engines/oldage bench/engines/go.mod' "$log adapter"
long_part backlog 'the start of wal/queue and of adapter/otel after a kill, with 1 GiB and 10 GiB' large_backlogs 'bench/engines/otel bench/engines/go.mod' "$log adapter/otel"
long_part engines "Pebble and goleveldb in waltest's crash test" 'go test -C bench/engines ./crashtest -scale ci -v -timeout 30m' 'bench/engines/crashtest bench/engines/go.mod' "$log"
long_part tools 'the tests of the benchmarks and of the other unpublished modules' unpublished 'bench service/bench adapter/prometheus' "$below_service adapter service"
long_part soak 'two hours of load, with kills and full disks' 'go run ./fuzz/kill -for 2h soak' 'fuzz/kill fuzz/internal' "$log"
for n in 0 1 2 3 4 5 6 7 8 9; do
	long_part seeds-$((n + 1)) '10,000 seeds of the cluster' \
		"go test -C service ./internal/cluster -timeout 0 -v -run ^TestSimulation\$ -sim.first $((n * 10000 + 1)) -sim.seeds 10000" service/internal/cluster "$below_service service"
done
long_part transactions '50,000 seeds of the cluster with transactions' \
	"go test -C service ./internal/cluster $long_test -run ^TestTransactions\$" service/internal/cluster "$below_service service"
long_part server-advice "the server's advice, after each damage to each file" \
	"go test -C service ./cmd/tidemark $long_test -run AnOperatorWhoObeys" service "$below_service cmd"
long_part conformance "over 100,000 requests, compared with Apache Kafka's answers" long_conformance 'service/internal/apache service/internal/kafka' "$below_service service"
long_part full-rig 'each row of the fault rig, at its full size' 'rig 1 1a442383' service/faults "$below_service service"

mutants() {
	need_chromium
	need_xfs
	go run ./fuzz/mutants "$@"
}

need_chromium() { need chromium chromium; }

need_xfs() { need mkfs.xfs xfsprogs; }

need_java() {
	need javac default-jdk-headless
	need mvn maven
}

# Lines up to this commit are exempt from staticcheck in the unpublished modules, and in the files for
# other systems than this one.
readonly exempt=2797597

lint_everything() {
	local dir platform
	prepare_lint
	for platform in $platforms; do
		step "go vet for $platform"
		GOARCH=${platform#*/} on_system "${platform%/*}" go vet ./...
		GOARCH=${platform#*/} on_system "${platform%/*}" go vet -C cmd/walctl -tags nos3 ./...
	done
	for dir in $modules; do
		step "$dir"
		if ! published "$dir"; then
			go vet -C "$dir" ./...
			lint_since "$exempt" "$dir"
		fi
		lint_other_systems_since "$exempt" "$dir"
	done
	go mod tidy -C internal/compat -diff
	(cd service && "$work/staticcheck" -tags nos3 ./cmd/tidemark)
}

log_at_ci() {
	need_chromium
	need_xfs
	# shellcheck disable=SC2046
	TEST_SCALE=ci go test -C cmd/walctl $(log_packages | grep -vE "^$module/(fuzz|examples)") -timeout 30m
}

crashes_at_ci() { TEST_SCALE=ci go test ./fuzz/... ./examples/... -timeout 30m; }

# combinations_of KIND N: a history keeps only one processor busy, so two processes take N seeds each.
combinations_of() {
	printf '%s\n' 1 10001 | GOGC=400 xargs -P 2 -n 1 \
		go test -C cmd/walctl . -run "^Test${1}Combinations\$" -count 1 -cpu 1 -timeout 50m -v -scale long -combined.histories "$2" -combined.seed
}

long_combinations() {
	TEST_SCALE=long go test -C cmd/walctl . -run '^TestCombinations$' -timeout 0 -v
	TEST_SCALE=long go test -C adapter/etcdraft . -run '^TestCombinations$' -timeout 0 -v
}

with_codecs() {
	local codec
	for codec in encrypted s2 zstd s2+encrypted zstd+encrypted; do
		step "$codec"
		TEST_SCALE=test adapter/compress/with-codec.sh "$codec" go test ./fuzz -run 'Fuzz|Crash|AreRecovered|IsDurable|Rescued|Salvage'
	done
}

power_cuts() {
	need_xfs
	go test ./fuzz/kill -timeout 0 -v -run PowerCut -powercut "$@"
}

on_real_systems() {
	step 'power cuts'
	power_cuts -cuts 20
	step 'the simulated disk beside the kernel'
	need mkfs.btrfs btrfs-progs
	go test ./fuzz/kill -v -run SimulationAllows -powercut
	step 'odd situations'
	need mksquashfs squashfs-tools
	need mkfs.erofs erofs-utils
	TEST_MOUNTS=1 go test ./wal/machine -run RealFileSystems
	go run ./fuzz/world
	step 'a soak, and readers in other processes'
	go run ./fuzz/kill -for 30s soak
	go run ./fuzz/kill -for 30s histories
}

old_age() {
	local system
	need_xfs
	need mkfs.btrfs btrfs-progs
	go test -C bench/engines -c -o "$work/oldage" ./oldage
	for system; do
		step "$system"
		on_new "$system" "$work/oldage" -scale ci -test.v -test.parallel 4 -test.timeout 15m
	done
}

# on_new SYSTEM COMMAND... runs a command with TMPDIR on a new file system. Its image lies in memory, so that syncs are quick.
on_new() (
	dir=$(TMPDIR=/dev/shm mktemp -d)
	trap 'umount -l "$dir/disk"; rm -r "$dir"' EXIT
	mkdir "$dir/disk"
	truncate -s 512M "$dir/image"
	"mkfs.$1" -q "$dir/image"
	mount -o loop "$dir/image" "$dir/disk"
	TMPDIR=$dir/disk "${@:2}"
)

readonly newest_go=go1.27.5

# as_nobody runs the README's command as a user who owns nothing but copies of the checkout and of the newest Go.
as_nobody() (
	home=$(TMPDIR=/dev/shm mktemp -d)
	trap 'chmod -R u+w "$home" && rm -rf "$home"' EXIT
	mkdir "$home/check out" "$home/tmp"
	git ls-files -z | xargs -0 cp --parents -t "$home/check out"
	go mod download -C cmd/walctl
	GOPROXY=file://$(go env GOMODCACHE)/cache/download GOMODCACHE=$home/mod go mod download -C cmd/walctl
	goroot=$(GOTOOLCHAIN=$newest_go go env GOROOT)
	cp -r "$goroot" "$home/goroot"
	chown -R nobody: "$home"
	cd "$home/check out"
	# shellcheck disable=SC2086
	setpriv --reuid=nobody --regid="$(id -gn nobody)" --clear-groups env -i PATH="$home/goroot/bin:$PATH" HOME="$home" TMPDIR="$home/tmp" \
		GOMODCACHE="$home/mod" GOFLAGS="$GOFLAGS" GOPROXY=off GOTOOLCHAIN=local $readme_test
)

on_other_processors() {
	need qemu-s390x-static qemu-user-static
	bash fuzz/arch.sh "$@"
}

# adapters lists the directories of the published adapters.
adapters() {
	local dir
	for dir in $modules; do
		if [[ $dir == adapter/* ]] && published "$dir"; then echo "$dir"; fi
	done
}

adapters_at_ci() {
	local dir
	PATH=$(bash .ci/seaweedfs)
	for dir in $(adapters); do
		step "$dir"
		TEST_SCALE=ci go test -C "$dir" ./... -timeout 30m
	done
	step "the manual's ways from and to etcd's wal"
	go test -C bench/engines ./etcdraft -run 'MovesBack|WayBack'
}

with_collector() {
	need mkfs.ext4 e2fsprogs
	bench/engines/otel/upstream/run.sh
	bench/engines/otel/collector/run.sh
}

large_backlogs() { go run -C bench/engines ./otel/backlog -dir "$work"; }

service_at_ci() {
	need_chromium
	need_xfs
	cd service
	# shellcheck disable=SC2046
	TEST_SCALE=ci go test $(go list ./internal/engine ./... ./bench/browser | grep -vxF "$module/service/internal/cluster") -skip '^TestHistoriesShow' -timeout 30m
}

committed_records() { go test -C service ./cmd/tidemark -run '^TestHistoriesShow' -scale ci -v -timeout 30m; }

simulations() {
	go test -C service ./internal/cluster -scale ci -sim.seeds 1000 -skip '^TestTransactions$' -timeout 30m
	go test -C service ./internal/cluster -sim.seeds 3000 -run '^TestTransactions$' -timeout 30m
}

with_kafka() {
	need_java
	service/internal/kafka/franz.sh
	service/internal/apache/run.sh
}

long_conformance() {
	need_java
	TEST_SCALE=long PACKAGE=./conformance service/internal/apache/run.sh -run AnswersEqualKafkas -timeout 0 -v
}

# rig SIZE RELEASE runs the fault rig. Its row "upgrade" begins with that release.
rig() {
	need nft nftables
	need ip iproute2
	mkdir "$work/$2"
	git archive "$2" | tar -x -C "$work/$2"
	go build -C "$work/$2/service" -buildvcs=false -o "$work/$2/tidemark" ./cmd/tidemark
	go run -C service ./faults -old "$work/$2/tidemark" -size "$1" -row all
}

deployments() {
	need ip iproute2
	need systemd-analyze systemd
	service/deploy/test.sh
}

in_guest() { bash service/deploy/guest/run.sh "$@"; }

guest_power_cuts() { in_guest "power unsynced $1 20 10" "power log $1 100 100" "power server $1 20 30"; }

guest_write_errors() { in_guest 'sync-errors ext4' 'sync-errors xfs'; }

# race DIR [PACKAGE...] tests a module, or the packages, with the race detector. The tests of the night stay out, since it distorts time.
# The race detector keeps a core busy for each test. With more tests than cores, servers miss their timeouts.
race() {
	[ $# != 1 ] || set -- "$1" ./...
	TEST_NIGHT=false CGO_ENABLED=1 go test -C "$1" -race -parallel "$(nproc)" "${@:2}" -timeout 30m
}

# shellcheck disable=SC2046
race_log() { race cmd/walctl $(log_packages); }

race_adapters() {
	local dir
	for dir in $(adapters); do
		step "$dir"
		race "$dir"
	done
}

# fuzz_modules DIR... runs each fuzz target of the modules, also after one has failed.
fuzz_modules() {
	local dir packages package failed=
	for dir; do
		packages=$(go list -C "$dir" -f '{{.Dir}}' ./...)
		for package in $packages; do
			grep -qs '^func Fuzz' "$package"/*_test.go || continue
			step "${package#"$checkout"/}"
			PACKAGE=$package fuzz/run-targets.sh 10s || failed+=" ${package#"$checkout"/}"
		done
	done
	[ -z "$failed" ] || fail "a fuzz target has failed in$failed"
}

# shellcheck disable=SC2046
fuzz_log() { fuzz_modules . cmd/walctl $(adapters); }

obey_walctl() {
	go test -C bench/engines ./operator -scale ci -v -timeout 30m
	go test -C bench/engines ./internal/baddisk
}

# unpublished tests the packages that are neither in the gate nor in another part.
unpublished() {
	local dir packages
	for dir in $modules; do
		if published "$dir" || [[ $dir =~ ^(internal/compat|fuzz/model)$ ]]; then continue; fi
		step "$dir"
		packages=$(go list -C "$dir" ./... | grep -vxE "$module/(bench/engines/crashtest|bench/engines/oldage|bench/engines/operator|bench/engines/internal/baddisk|service/bench/browser)")
		# shellcheck disable=SC2086
		TEST_SCALE=test go test -C "$dir" $packages -timeout 30m
	done
}
