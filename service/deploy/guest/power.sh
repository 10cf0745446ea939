# Power cuts below a file system, so a missing flush of the device shows too. No cut tears a write.
#
#	power.sh LOAD FILE-SYSTEM ROUNDS STATES
#
# The loads are in the program cuts. For the load "unsynced", the trial wants a loss.
source /share/claims.sh
use_programs

readonly load=$1 system=$2 rounds=$3 states=$4 device=writes-$$
work=$(mktemp -d -p /dev/shm)
trap 'udevadm control --start-exec-queue; rm -rf --one-file-system "$work"' EXIT
cd "$work"

claim "the load '$load' runs for $rounds rounds on $system"
mkdir mnt
truncate -s 320M disk
truncate -s 1G writes
"mkfs.$system" -q disk >/dev/null
cp --sparse=always disk image
disk=$(losetup --find --show disk)
writes=$(losetup --find --show writes)
dmsetup create $device --table "0 $(blockdev --getsz "$disk") log-writes $disk $writes"
mount -t "$system" /dev/mapper/$device mnt
cuts work "$load" mnt/data $device "$rounds"
umount mnt
dmsetup remove --retry $device
losetup --detach "$disk" "$writes"

# A mount repairs its file system, so each check gets a copy.
cat >check <<END
set -e
rm -f state
cp image state
mount -t $system -o loop state mnt
trap 'umount mnt' EXIT
cuts check $load mnt/data \$1
END
udevadm control --stop-exec-queue # it would probe each new loop device

if [ "$load" = unsynced ]; then
	claim 'power cuts lose its records'
	refused cuts replay writes image "$states" sh check >said 2>&1
	has "$(<said)" 'lost records'
else
	claim "$states power cuts lose no acknowledged record"
	cuts replay writes image "$states" sh check
fi
