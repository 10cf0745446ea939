package otel

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"

	"go.opentelemetry.io/collector/component"
)

// owner identifies a client: a component, and one of its storages.
type owner struct {
	kind component.Kind
	id   component.ID
	name string
}

var unsafeInName = regexp.MustCompile(`[^a-zA-Z0-9._-]`)

func (o owner) kindName() string { return strings.ToLower(o.kind.String()) }

func (o owner) String() string {
	return strings.TrimSpace(fmt.Sprintf("%s %s %s", o.kindName(), o.id, o.name))
}

// directory returns the name of the store. Its start is for people. The hash keeps all owners apart,
// also on a file system that ignores case.
func (o owner) directory() string {
	hash := sha256.Sum256(fmt.Appendf(nil, "%s\x00%s\x00%s", o.kindName(), o.id, o.name))
	return fmt.Sprintf("%.80s-%x", unsafeInName.ReplaceAllString(o.String(), "_"), hash[:8])
}

// fileStorageNames returns the name that file_storage gives the owner's file, and the one that it takes if that is too long.
func (o owner) fileStorageNames() []string {
	parts := []string{o.kindName(), o.id.Type().String(), o.id.Name()}
	if o.name != "" {
		parts = append(parts, o.name)
	}
	name := unsafeInName.ReplaceAllStringFunc(strings.Join(parts, "_"), func(char string) string {
		return fmt.Sprintf("~%04X", []rune(char)[0])
	})
	return []string{name, fmt.Sprintf("%x", sha256.Sum256([]byte(name)))}
}
