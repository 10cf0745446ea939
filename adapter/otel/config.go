package otel

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"time"

	"go.opentelemetry.io/collector/component"

	"github.com/tidemark/tidemark/adapter/compress"
	"github.com/tidemark/tidemark/wal"
)

// Config is the configuration of the extension.
type Config struct {
	// Directory gets a log for each client. The default is that of file_storage.
	Directory string `mapstructure:"directory"`

	// CreateDirectory lets Start create Directory. By default it must exist.
	CreateDirectory bool `mapstructure:"create_directory"`

	// DirectoryPermissions has the octal permissions for CreateDirectory, before the umask. The default is "0750".
	DirectoryPermissions string `mapstructure:"directory_permissions"`

	// MaxSize limits the keys and values of each client, in bytes before compression. The default, 0, is no limit.
	MaxSize ByteSize `mapstructure:"max_size"`

	// Compression is "none", the default, "s2" or "zstd". Each setting reads the data of the others.
	Compression string `mapstructure:"compression"`

	// Encryption is off by default.
	Encryption EncryptionConfig `mapstructure:"encryption"`

	// ImportFrom names another storage extension. Each client copies its data from there, once.
	ImportFrom *component.ID `mapstructure:"import_from"`

	// These settings of file_storage have no effect. They let its configuration work under this extension's name.
	FSync      bool           `mapstructure:"fsync,omitempty"`
	Timeout    time.Duration  `mapstructure:"timeout,omitempty"`
	Compaction map[string]any `mapstructure:"compaction,omitempty"`
	Recreate   bool           `mapstructure:"recreate,omitempty"`

	_ struct{} // literals must name their fields
}

// EncryptionConfig is the part of [Config] that encrypts keys and values.
type EncryptionConfig struct {
	// KeyFile is the path of a file with keys, as for [wal.KeyFile]. The last one encrypts.
	KeyFile string `mapstructure:"key_file"`

	// AcceptPlain lets the extension read the data from before it had a key.
	AcceptPlain bool `mapstructure:"accept_plain"`

	_ struct{}
}

var compressors = map[string]func() wal.Compressor{"none": compress.Off, "s2": compress.S2, "zstd": compress.Zstd}

// Validate returns an error that names each wrong setting. It does not read the key file.
func (c *Config) Validate() error {
	_, err := c.permissions()
	errs := []error{c.checkDirectory(), err}
	if c.MaxSize < 0 {
		errs = append(errs, fmt.Errorf("max_size is %d, want a number of bytes, or 0 for no limit", c.MaxSize))
	}
	if compressors[cmp.Or(c.Compression, "none")] == nil {
		errs = append(errs, fmt.Errorf("compression is %q, want none, s2 or zstd", c.Compression))
	}
	if c.Encryption.AcceptPlain && c.Encryption.KeyFile == "" {
		errs = append(errs, errors.New("encryption has accept_plain, but no key_file"))
	}
	return errors.Join(errs...)
}

func (c *Config) checkDirectory() error {
	info, err := os.Stat(c.Directory)
	switch {
	case c.Directory == "":
		return errors.New("directory is not set")
	case errors.Is(err, fs.ErrNotExist) && c.CreateDirectory:
		return nil
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("directory must exist: create it, or set create_directory to true: %w", err)
	case err != nil:
		return fmt.Errorf("directory: %w", err)
	case !info.IsDir():
		return fmt.Errorf("directory: %s is not a directory", c.Directory)
	}
	return nil
}

func (c *Config) permissions() (fs.FileMode, error) {
	perm, err := strconv.ParseUint(cmp.Or(c.DirectoryPermissions, defaultPermissions), 8, 9)
	if err != nil {
		return 0, fmt.Errorf(`directory_permissions is %q, want an octal number up to "0777"`, c.DirectoryPermissions)
	}
	return fs.FileMode(perm), nil
}

func (c *Config) codec() (*wal.Codec, error) {
	opts := wal.CodecOptions{Compressor: compressors[cmp.Or(c.Compression, "none")](), AcceptPlain: c.Encryption.AcceptPlain}
	if c.Encryption.KeyFile != "" {
		opts.Keys = wal.KeyFile(c.Encryption.KeyFile)
	}
	codec, err := wal.NewCodec(opts)
	if err != nil {
		return nil, fmt.Errorf("encryption: key_file: %w", err)
	}
	return codec, nil
}
