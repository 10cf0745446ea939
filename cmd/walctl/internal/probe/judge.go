package probe

import (
	"fmt"
	"slices"
	"strings"
)

// family is a kind of file systems that the log treats alike.
type family struct {
	types string // as the kernel calls them
	level Level
	why   string
	do    string
}

const useLocal = "Put the log on a local disk with ext4 or XFS."

var families = []family{
	{types: "ext4 ext3 xfs btrfs apfs", level: OK},
	{"f2fs", Warning,
		"Linux can end a sync too early there. In tests with Linux 6.12, power cuts lost acknowledged records.", useLocal},
	{"zfs bcachefs jfs nilfs2 reiserfs ntfs ntfs3 hfs hfsplus", Note,
		"It should suit the log, but Tidemark is not tested on it.", ""},
	{"tmpfs ramfs devtmpfs rootfs", Bad,
		"It is in memory: a power loss or a restart takes the whole log.", useLocal},
	{"nfs nfs4 cifs smb3 smbfs afs ceph lustre gfs2 ocfs2 beegfs gpfs fuse.sshfs fuse.s3fs fuse.gcsfuse fuse.rclone fuse.glusterfs fuse.ceph-fuse", Bad,
		"It is a network file system. Locks and syncs depend on other machines, and the log can lose records or get two writers.", useLocal},
	{"9p drvfs virtiofs fakeowner vboxsf prl_fs fuse.prl_fsd vmhgfs fuse.vmhgfs-fuse fuse.grpcfuse fuse.osxfs", Bad,
		"It is a directory of the host, and the host need not write to its disk at a sync.", "Put the log on a disk of the virtual machine, or on a volume."},
	{"vfat exfat msdos ext2 minix hpfs", Bad,
		"It has no journal, so a power loss can damage its directories.", useLocal},
	{"squashfs erofs iso9660 cramfs romfs", Bad,
		"It can only be read.", useLocal},
	{"overlay aufs", Warning,
		"In a container, the log is removed together with the container.", "Mount a volume or a directory of the host for the log."},
	{"fuse fuseblk", Warning,
		"A program implements this file system, and decides what a sync does.", useLocal},
}

// familyOf returns the family of a type. A type that is not in the table may be "fuse.NAME".
func familyOf(name string) family {
	base, _, _ := strings.Cut(name, ".")
	for _, wanted := range []string{name, base} {
		for _, f := range families {
			if slices.Contains(strings.Fields(f.types), wanted) {
				return f
			}
		}
	}
	return family{level: Note, why: "walctl does not know it. The log needs a local one with a journal or copy on write."}
}

// check judges a file system and its disks. synced says that there was a sync on it.
func (p *Place) check(l *findings, synced bool) {
	m, f := &p.Mount, familyOf(p.Mount.Type)
	l.add(f.level, "file_system", m.String()+".", f.why, f.do)
	if m.ReadOnly() {
		do := "Mount it for writing."
		if m.has("ro") && !slices.Contains(m.Flags, "ro") {
			do = "The kernel does that after an error: look at its log, and check the file system with fsck."
		}
		l.add(Bad, "read_only", fmt.Sprintf("%s is read-only.", m.Point), "Appends fail.", do)
	}
	if strings.HasPrefix(m.Type, "ext") && m.Type != "ext2" {
		p.checkExt4(l, synced)
	}
	p.checkOptions(l)
	if p.Disk != nil {
		p.checkDisk(l)
	}
}

func (p *Place) checkExt4(l *findings, synced bool) {
	m := &p.Mount
	switch p.Ext4.Journal {
	case Yes:
		l.add(OK, "journal", m.String()+" has a journal.", "", "")
	case No:
		l.add(Bad, "journal", m.String()+" has no journal.", "After a power loss fsck must repair it, and may take files out of their directories.",
			"Unmount it, and run: tune2fs -O has_journal DEVICE")
	case Unknown:
		l.add(Note, "journal", "The kernel does not say whether "+m.String()+" has a journal.", "The log needs one.", "Run: dumpe2fs -h DEVICE")
	}
	off := "Unmount it, and run: tune2fs -O ^fast_commit DEVICE"
	switch {
	case p.Ext4.FastCommit == Yes:
		l.add(Bad, "fast_commit", m.String()+" uses fast_commit.", "Linux 6.18 loses synced data with it after some power cuts.", off)
	case p.Ext4.FastCommit == No, p.Ext4.Counted && synced:
		l.add(OK, "fast_commit", m.String()+" does not use fast_commit.", "", "")
	default:
		l.add(Note, "fast_commit", "It is not known whether "+m.String()+" uses fast_commit.",
			"With it, Linux 6.18 loses synced data after some power cuts. The kernel shows it to ordinary users only after a sync.", "Run the doctor as root.")
	}
	if p.Ext4.Errors > 0 {
		l.add(Warning, "errors", fmt.Sprintf("The kernel has found %d errors in %s.", p.Ext4.Errors, m), "Files may be damaged.",
			"Unmount it, and run fsck. Then run walctl verify.")
	}
}

// withoutBarriers reports whether syncs do not empty the write cache of the disk.
func (p *Place) withoutBarriers() bool {
	return p.Mount.has("nobarrier", "barrier=0") || p.Mount.value("fsync_mode") == "nobarrier"
}

func (p *Place) checkOptions(l *findings) {
	m := &p.Mount
	if p.withoutBarriers() {
		level, why := Bad, "A sync leaves the data in the disk's write cache, which a power loss empties."
		if p.Disk != nil && !slices.ContainsFunc(p.Disk.all(), func(d *Disk) bool { return d.Cache != "write through" }) {
			level, why = Note, "The disk reports no volatile write cache, so nothing is lost now. With another disk, it would be."
		}
		l.add(level, "barriers", m.String()+" is mounted without barriers.", why, "Mount it without the option nobarrier.")
	}
	if m.Type == "overlay" && m.has("volatile", "fsync=volatile") {
		l.add(Bad, "volatile", "The overlay is mounted with the option volatile.", "It ignores syncs.", "Mount it without this option.")
	}
	if m.Type == "zfs" {
		l.add(Note, "zfs_sync", "ZFS ignores syncs if the property sync is disabled.", "walctl cannot read it.", "Run: zfs get sync "+m.Source)
	}
	if m.has("sync", "dirsync") || slices.Contains(m.Flags, "sync") {
		l.add(Note, "mount_sync", m.String()+" is mounted with the option sync or dirsync.", "Each write waits for the disk, so appends are slower. The log syncs by itself.",
			"Mount it without this option.")
	}
	if m.value("data") == "journal" {
		l.add(Note, "data_journal", m.String()+" writes all data to its journal first.", "The disk writes everything twice.", "Mount it with data=ordered.")
	}
	if m.Type == "btrfs" {
		l.add(Note, "copy_on_write", "btrfs writes every change to a new place.", "On a full disk with snapshots, even TruncateFront needs space.", "Keep some space free.")
	}
	if m.has("usrquota", "grpquota", "prjquota", "uquota", "gquota", "pquota") {
		l.add(Note, "quota", m.String()+" has quotas.", "If the quota of the log's user is reached, appends return ErrNoSpace.", "Look at the quota: quota -s")
	}
}

// checkDisk judges the layers of a disk, and then the write cache.
func (p *Place) checkDisk(l *findings) {
	var layers []string
	for _, d := range p.Disk.all() {
		s := d.Name + " (" + d.Kind
		if d.Model != "" {
			s += ", " + d.Model
		}
		if d.File != "" {
			s += ", " + d.File
		}
		layers = append(layers, s+")")
	}
	l.add(OK, "disk", strings.Join(layers, " on ")+".", "", "")
	for _, d := range p.Disk.all() {
		switch lost := d.cached(); {
		case lost != nil:
			l.add(Bad, "write_cache", fmt.Sprintf("%s tells the kernel that there is no write cache, but %s has one.", d.Name, lost.Name),
				"So a sync does not empty the cache, and a power loss takes what is in it.", fmt.Sprintf("Write \"write back\" to /sys/block/%s/queue/write_cache", d.Name))
		case len(d.Under) > 0 || d.Cache == "" || p.withoutBarriers():
		case d.Cache == "write through":
			l.add(OK, "write_cache", d.Name+" reports no volatile write cache.", "", "")
		default:
			l.add(OK, "write_cache", d.Name+" has a write cache, and each sync empties it.", "", "")
		}
		if d.Virtual != "" {
			l.add(Note, "virtual_disk", fmt.Sprintf("%s is a virtual disk (%s).", d.Name, d.Virtual), "The host decides whether a sync reaches a real disk.",
				"On your own host, do not use the cache mode unsafe.")
		} else if d.Spins && len(d.Under) == 0 && d.File == "" {
			l.add(Note, "hard_disk", d.Name+" is a hard disk.", "Each sync waits for a rotation, about 8 ms.", "Append from many goroutines, or in batches: they share a sync.")
		}
		if strings.HasPrefix(d.Name, "pmem") && !strings.HasSuffix(d.Name, "s") {
			l.add(Warning, "sectors", d.Name+" is persistent memory without sectors.", "An interrupted write can leave half a sector. The log needs whole sectors of 512 bytes.",
				"Make a namespace with the mode sector: ndctl create-namespace -m sector")
		}
	}
}

// cached returns a disk under d that has a write cache although d says that there is none.
func (d *Disk) cached() *Disk {
	if d.Cache != "write through" {
		return nil
	}
	for _, under := range d.all()[1:] {
		if under.Cache == "write back" {
			return under
		}
	}
	return nil
}
