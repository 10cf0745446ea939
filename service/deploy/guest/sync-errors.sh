# Real write errors in chosen files, from dm-flakey. Linux then marks the pages as clean, so a restarted
# program reads bytes that the disk lacks. Each acknowledged record must still be there after a new mount.
#
#	sync-errors.sh ext4|xfs
source /share/claims.sh
use_programs

readonly system=$1 device=flakey-$$ sectors=$((320 << 11)) address=127.0.0.1:8080
readonly url=http://$address/v1/logs/t
padding=$(printf '%09000d' 0) # so that each record reaches a new page
work=$(mktemp -d -p /dev/shm)
server=
trap '[ -z "$server" ] || kill -KILL "$server"' EXIT

explain() { tail -n 20 server.log; }

# spoil FILE... lets only the writes to the blocks of these files fail.
spoil() {
	filefrag -e -b512 "$@" | tr '.:' '  ' | awk '$1 ~ /^[0-9]+$/ && $4 > 0 { print $4, $6 }' | sort -n |
		awk -v disk="$disk" -v sectors=$sectors '
			BEGIN { at = 0 }
			$1 > at { print at, $1 - at, "linear", disk, at }
			{ print $1, $2, "flakey", disk, $1, 0, 1, 1, "error_writes"; at = $1 + $2 }
			END { print at, sectors - at, "linear", disk, at }' | use_table
}

heal() { echo "0 $sectors linear $disk 0" | use_table; }

use_table() {
	dmsetup load $device
	dmsetup suspend --nolockfs $device
	dmsetup resume $device
}

remount() {
	umount mnt
	mount /dev/mapper/$device mnt
}

# none_lost compares the files acknowledged and found.
none_lost() { same "$(comm -23 <(sort acknowledged) <(sort found) | xargs)" ''; }

log_records() { walctl dump mnt/log | grep -o '<.>'; }

start() {
	tidemark serve --data "$data" --listen $address --kafka-listen off --reserve 1MiB >/dev/null 2>server.log &
	server=$!
	soon curl --silent --show-error --fail $address/readyz
}

# stop SIGNAL returns the server's exit code.
stop() {
	local pid=$server
	server=
	kill "-$1" "$pid"
	wait "$pid" 2>/dev/null
}

# append KEY appends to eight partitions at once, so they use the journal. It prints how many have acknowledged.
append() {
	curl --no-progress-meter --parallel --parallel-immediate --output /dev/null --write-out '%{http_code} %{url}\n' \
		--data "${padding:4000}" "$url/records?partition=[0-7]&key=$1" |
		sed -n 's/^201 .*partition=\(.\)&key=/\1:/p' | tee -a acknowledged | wc -l
}

# meets_error appends, and wants the kernel's error in the server's log.
meets_error() {
	append "b$SECONDS" >/dev/null
	has "$(<server.log)" 'input/output error'
}

# try_server DIRECTORY SIGNAL
try_server() {
	local key partition
	claim "a server on $system loses nothing after errors in $1/ and SIG$2"
	data=mnt/$1-$2
	: >acknowledged
	start
	curl --silent --show-error --fail --output /dev/null -X PUT --data '{"partitions": 8}' $url
	for key in a{1..4}; do
		same "$(append "$key")" 8
	done
	mapfile -t segments < <(find "$data/$1" -name '*.seg')
	spoil "${segments[@]}"
	soon meets_error
	heal
	append c >/dev/null
	stop "$2" || true # its disk has failed

	start
	same "$(append d)" 8
	stop TERM
	remount
	start
	for partition in {0..7}; do
		curl --silent --show-error --fail "$url/records?limit=1000&partition=$partition" | grep -oP '"key":"\K\w+' | sed "s/^/$partition:/"
	done >found
	stop TERM
	none_lost
	tidemark verify "$data" >/dev/null
}

cd "$work"
mkdir mnt
truncate -s $((sectors * 512)) disk
"mkfs.$system" -q disk
disk=$(losetup --find --show disk)
dmsetup create $device --table "0 $sectors linear $disk 0"
mount /dev/mapper/$device mnt

claim "a log on $system keeps all that it has shown after a failed sync"
mkfifo lines
walctl append mnt/log <lines &
writer=$!
{
	echo "<a>$padding"
	soon log_records
	sync mnt/log/*.seg
	spoil mnt/log/*.seg
	echo "<b>$padding"
} >lines
refused wait $writer
heal
echo "<c>$padding" | walctl append mnt/log
log_records >acknowledged
has "$(xargs <acknowledged)" '^<a> (<b> )?<c>$'
remount
log_records >found
none_lost
walctl verify mnt/log >/dev/null

try_server logs TERM
try_server logs KILL
try_server journal KILL

umount mnt
dmsetup remove --retry $device
losetup --detach "$disk"
rm -r "$work"
