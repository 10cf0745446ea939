#!/usr/bin/env bash
# Runs trials in an emulated Debian, which has a real systemd, Docker and device mapper:
#
#	bash service/deploy/guest/run.sh unit compose
#	bash service/deploy/guest/run.sh 'power log xfs 60 20'
#
# A trial is a script in this directory, with its arguments. The guest has no network, and forgets each change.
#
# It needs root on x86-64, and installs its programs. It keeps the guest's image and the package of the
# earlier release in the user's cache, which takes 1 GB. Remove them there to get Debian's updates.
source "$(dirname "${BASH_SOURCE[0]}")/../../../.ci/lib.sh"

readonly here=$checkout/service/deploy/guest
readonly cache=${XDG_CACHE_HOME:-$HOME/.cache}/tidemark-guest
readonly earlier_release=1a442383
readonly patience=50m # only against a hang

# keep_image sets $image to a directory in the cache.
keep_image() {
	image=$cache/image-$(git hash-object "$here/image.sh")
	[ ! -d "$image" ] || return 0
	step "making the guest's image"
	need debootstrap debootstrap debian-archive-keyring
	need mkfs.ext4 e2fsprogs
	rm -rf "$cache"/image-*
	mkdir "$cache/image-draft"
	quietly unshare --mount --pid --kill-child bash "$here/image.sh" "$cache/image-draft"
	sync --file-system "$cache"
	mv "$cache/image-draft" "$image"
}

# build_packages CLONE DIST lets GoReleaser build the packages of a clone, as its own configuration says.
# It leaves out the other platforms and the plug-ins of walctl. Without -trimpath, the build cache has most packages.
build_packages() (
	cd "$1"
	sed -e 's/targets: .*/targets: [linux_amd64]/' -e 's/-trimpath, //' -e 's/formats: \[deb, rpm\]/formats: [deb]/' \
		-e '/^    id: walctl-/a\    skip: true' -e '/notices notices\/all/d' -e 's| adapter/[^ ]*||g' \
		-e 's/^  - files: .*/  - formats: [binary]/' -e "s| notices/| $2-notices/|" -e "\$a dist: $2" .goreleaser.yaml >"$2.yaml"
	quietly goreleaser release --config "$2.yaml" --snapshot --timeout 1h
)

keep_earlier_package() {
	[ ! -e "$cache/$earlier_release.deb" ] || return 0
	step "building the package of $earlier_release"
	git clone --quiet --no-checkout "$checkout" "$work/earlier"
	git -C "$work/earlier" checkout --quiet --detach "$earlier_release"
	git -C "$work/earlier" remote set-url origin "https://$module" # GoReleaser only reads the project's name from it
	build_packages "$work/earlier" "$work/earlier-dist"
	cp "$work"/earlier-dist/tidemark_*.deb "$cache/draft.deb"
	sync "$cache/draft.deb"
	mv "$cache/draft.deb" "$cache/$earlier_release.deb"
}

# fill_share TRIAL... fills the directory that the guest sees as /share.
fill_share() {
	local trial
	step 'building the packages'
	build_packages "$checkout" "$work/dist"
	mkdir "$share" "$share/bin" "$share/source"
	cp "$work"/dist/tidemark_*.deb "$share/new.deb"
	cp "$cache/$earlier_release.deb" "$share/earlier.deb"
	cp "$work"/dist/tidemark_linux_*/tidemark "$work"/dist/walctl_linux_*/walctl "$share/bin"
	CGO_ENABLED=0 go build -C service -o "$share/bin" ./deploy/guest/cuts
	git ls-files -z service/deploy .ci/notices .goreleaser.yaml LICENSE | xargs -0 cp --parents -t "$share/source"
	cp "$here"/*.sh "$share"

	echo 'failed=' >"$share/main.sh"
	for trial; do
		echo "bash /share/${trial%% *}.sh ${trial#"${trial%% *}"} || failed=true" >>"$share/main.sh"
	done
	echo '[ -n "$failed" ] || touch /share/passed' >>"$share/main.sh"
}

# boot returns when the guest has turned itself off. The emulator cannot outlive this script.
boot() {
	local khz options
	khz=$(awk '/MHz/ { print int($4 * 1000); exit }' /proc/cpuinfo)
	options=(
		root=/dev/vda rw console=ttyS0 quiet panic=-1
		mitigations=off apparmor=0 audit=0 cryptomgr.notests init_on_alloc=0 # for speed
		tsc=reliable tsc_early_khz="$khz" no_timer_check nowatchdog          # on a busy host, the guest would misjudge its clock
		systemd.default_timeout_start_sec=600 systemd.default_device_timeout_sec=600
	)
	step 'booting the guest'
	TMPDIR=$work setpriv --pdeathsig KILL timeout --foreground --verbose "$patience" setpriv --pdeathsig KILL \
		qemu-system-x86_64 -accel tcg -cpu Nehalem -smp 2 -m 3G -nodefaults -nic none -display none -no-reboot \
		-kernel "$image/vmlinuz" -initrd "$image/initrd.img" -append "${options[*]}" \
		-drive "file=$image/root.img,format=raw,if=virtio,snapshot=on" -device virtio-rng-pci \
		-virtfs "local,path=$share,mount_tag=share,security_model=none" \
		-serial "file:$work/console" -serial stdio </dev/null
}

[ $# != 0 ] || fail 'usage: bash service/deploy/guest/run.sh TRIAL...'
[ "$(id -u) $(uname -sm)" = '0 Linux x86_64' ] || fail 'the guest needs root, and Linux on x86-64'
work=$(mktemp -d)
share=$work/share
trap 'rm -rf "$work"' EXIT
need qemu-system-x86_64 qemu-system-x86
need_goreleaser

mkdir -p "$cache"
exec {lock}>"$cache/lock"
flock "$lock" # another run might replace the image
keep_image
keep_earlier_package
fill_share "$@"
boot
[ -e "$share/passed" ] || fail "a trial has failed, or has not run. The guest's console ends with:
$(tail -n 10 "$work/console")"
