package recovery

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/segment"
)

func (p *part) file() *segment.File { return fileOf(p.w.File(), p.w.Path(), p.w.Header()) }

func TestRestOfAFileIsNothingZerosTornOrInvalid(t *testing.T) {
	for want, change := range map[Rest]func(*part){
		RestNone:    func(p *part) { p.cut(p.ends[2]) },
		RestZeros:   func(*part) {},
		RestTorn:    func(p *part) { p.tear(2, 1) },
		RestInvalid: func(p *part) { p.tear(1, 1) },
	} {
		p := newDir(t).root(1, 1, 1).sync().group(1).sync().group(1)
		change(p)
		info, err := p.w.File().Stat()
		require.NoError(t, err)
		var sc segment.Scanner
		sc.Start(p.file(), info.Size)
		for sc.Next() != segment.StepEnd {
		}
		rest, _, err := ReadRest(p.file(), info.Size, &sc)
		require.NoError(t, err)
		require.Equal(t, want, rest)
	}
}

func TestGroupsAfterALostOpeningAreFound(t *testing.T) {
	p := newDir(t).root(1, 1, 1).rot(segment.HeaderSize)
	has, err := HasLaterGroups(p.file(), room)
	require.NoError(t, err)
	require.False(t, has)
	has, err = HasLaterGroups(p.mark().file(), room)
	require.NoError(t, err)
	require.True(t, has)
}
