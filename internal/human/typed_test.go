package human

import (
	"fmt"
	"os"
	"regexp"
	"runtime"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/stretchr/testify/require"
)

func TestRates(t *testing.T) {
	check(t, Rate, map[string]int64{"50MiB/s": 50 << 20, "1.5 MB / sec": 1_500_000, "2mb/s": 2_000_000, "100/s": 100, "1KiB": 1024},
		map[string]string{"50Mb/s": "bits", "1GB/h": "a second"})
}

func TestTimesAsProgramsPrintThem(t *testing.T) {
	noon := time.Date(2026, 1, 5, 12, 0, 0, 0, time.UTC)
	for _, text := range []string{"Mon Jan  5 12:00:00 UTC 2026\n", "Mon Jan  5 12:00:00 PM UTC 2026", "Mon  5 Jan 12:00:00 GMT 2026",
		"Mon Jan  5 09:00:00 -03 2026", "Mon, 05 Jan 2026 12:00:00 GMT", "Mon, 05 Jan 2026 13:00:00 +0100", "Mon 2026-01-05 12:00:00 UTC",
		"2026-01-05 13:00:00 +0100 CET", "2026-01-05 13:00:00.000 +0100 CET m=+0.000012", "2026-01-05 17:45:00 +0545 +0545"} {
		got, err := Time(text)
		require.NoError(t, err)
		require.True(t, got.Equal(noon), "%q gives %v", text, got)
	}

	berlin := time.FixedZone("CET", 3600)
	got, _, err := withZoneName("Mon Jan  5 13:00:00 CET 2026", berlin)
	require.True(t, err == nil && got.Equal(noon), "the zone of this machine: %v, %v", got, err)
	_, _, err = withZoneName("Mon Jan  5 06:00:00 CST 2026", berlin)
	require.ErrorContains(t, err, "several meanings")
}

func TestATimeNeedsAZoneUnlessTheMachineIsInUTC(t *testing.T) {
	advice := regexp.MustCompile(`no zone: write (\S+) for the time of this machine, or (\S+) for UTC`)
	for _, name := range []string{"Asia/Tokyo", "America/St_Johns", "Europe/London"} {
		local, err := time.LoadLocation(name)
		require.NoError(t, err)
		for text, layout := range map[string]string{
			"2026-01-31": time.DateOnly, "2026-07-31 12:00": "2006-01-02 15:04", "2026-01-31T12:00:00.25": "2006-01-02T15:04:05",
		} {
			_, err := timeIn(text, local)
			advised := advice.FindStringSubmatch(fmt.Sprint(err))
			require.NotNil(t, advised, "%s in %s: %v", text, name, err)
			for i, zone := range []*time.Location{local, time.UTC} {
				want, _ := time.ParseInLocation(layout, text, zone)
				got, err := timeIn(advised[1+i], local)
				require.NoError(t, err)
				require.WithinDuration(t, want, got, 0)
			}
		}
		for _, text := range []string{"2026-01-31 12:00z", "2026-01-31 12:00 UTC", "2026-01-31 21:00:00.000+09:00", "1769860800000"} {
			got, err := timeIn(text, local)
			require.NoError(t, err)
			require.EqualValues(t, 1769860800, got.Unix(), text)
		}
	}
}

func TestOnlyAPathOfThisMachineIsLocal(t *testing.T) {
	for _, path := range []string{"s3://b/p", " s3://b/p", `"gs://b"`, "S3:b", "https://u:secret@h/p", "nas:/srv", "me@nas1:2026/bk", "me:secret@nas:/bk", "nas:~/bk", "10.0.0.1:/bk", "[::1]:/bk",
		"backup.example.com:backups/wal", "nas:wal", "nas:", "nas::module", "10.0.0.1:wal", "10.0.0.10:22/wal", "me@10.0.0.10:22", "nas.local:2026",
		"minio:9000/bucket", "[fe80::1%eth0]:wal", "nas:db-12:00", "me:1secret@nas:bk", "büro:wal", "~", "~/bk", "~me/bk", "'~/bk'"} {
		require.ErrorContains(t, Local(path), "write ./", path)
		require.NotContains(t, Local(path).Error(), "secret")
		require.NoError(t, Local("./"+path))
		require.Empty(t, PlaceWarning("./"+path))
	}
	for _, path := range []string{"", "-", "log", `C:\log`, "/srv/a://b", "2026-01-31T12:00:00/log", "db@2026-01-31T12:00",
		"db.2026-01-31T12:00Z", "backups/nas:wal", "log~", "~old", "copy of: log"} {
		require.NoError(t, Local(path), path)
		require.Empty(t, PlaceWarning(path), path)
	}
}

func TestADoubtfulPathThatIsInUseGetsAWarning(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("a name cannot have a colon")
	}
	t.Chdir(t.TempDir())
	for _, name := range []string{"nas.example.com:backups", "~", "s3:"} {
		require.NoError(t, os.Mkdir(name, 0o700))
	}
	for _, path := range []string{"nas.example.com:backups", "nas.example.com:backups/monday", "~/bk", "orders:0"} {
		require.NoError(t, Local(path), path)
		require.Contains(t, PlaceWarning(path), "write ./", path)
	}
	require.Error(t, Local("s3://bucket"))
	require.Empty(t, PlaceWarning("s3://bucket"))
}
