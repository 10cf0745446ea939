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
	"go.opentelemetry.io/collector/confmap"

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
	Encryption EncryptionConfig `mapstructure:"encryption,omitempty"`

	// ImportFrom names another storage extension. Each client copies its data from there, once.
	ImportFrom *component.ID `mapstructure:"import_from"`

	// FSync makes each change durable before its call returns. By default only the changes of an exporter are. Those of other
	// components survive a kill at once, and are durable within a second. That a queue has taken or sent an item always waits for that second.
	FSync bool `mapstructure:"fsync,omitempty"`

	// Timeout is how long a client waits while another process has its log. The default is a second.
	Timeout time.Duration `mapstructure:"timeout,omitempty"`

	// These settings of file_storage have no effect. They let its configuration work under this extension's name.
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

// Unmarshal implements [confmap.Unmarshaler]. It refuses the settings that would decode to "no limit" or "no encryption"
// by mistake, as after an unset variable.
func (c *Config) Unmarshal(conf *confmap.Conf) error {
	if err := conf.Unmarshal(c); err != nil {
		return err
	}
	if conf.Get("encryption") != nil && c.Encryption.KeyFile == "" {
		return errors.New("encryption has no key_file, or an empty one: name a file of keys, or remove encryption to store plain data")
	}
	switch size := conf.Get("max_size").(type) {
	case nil:
		if conf.IsSet("max_size") {
			return errors.New("max_size is empty, want a size such as 10GiB, or 0 for no limit")
		}
	case float64: // YAML has read it as a number, so 500.000 has become 500
		if size != 0 && (size < 1000 || size != float64(c.MaxSize)) {
			return fmt.Errorf("max_size reads as %v bytes, want a whole number without a point, or a size such as 10GiB", size)
		}
	}
	return nil
}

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
