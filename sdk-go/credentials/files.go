package credentials

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"sync"
	"time"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const fileCheckInterval = time.Second

// secretPattern matches an admin token, an API token, a JWT or a PEM-encoded private key.
var secretPattern = regexp.MustCompile(`hf[at]_[0-9a-f_]{64}|eyJ[\w-]+\.eyJ|PRIVATE KEY-----`)

// watchedFiles caches a value parsed from files. It compares contents, because modification times are
// unreliable when a rotation swaps symbolic links.
type watchedFiles[T any] struct {
	paths []string // an empty path has nil contents
	parse func(contents [][]byte) (T, error)

	mu        sync.Mutex
	checkedAt time.Time
	contents  [][]byte
	value     T
}

func watchFiles[T any](paths []string, parse func([][]byte) (T, error)) (*watchedFiles[T], error) {
	if slices.ContainsFunc(paths, secretPattern.MatchString) { // the error from opening it would reveal it
		return nil, errors.New("expected the path of a file, not the token or key itself")
	}
	w := &watchedFiles[T]{paths: paths, parse: parse}
	return w, w.load()
}

// get returns the last valid value. It first reads the files if force is set or a check is due.
func (w *watchedFiles[T]) get(force bool) T {
	w.mu.Lock()
	defer w.mu.Unlock()
	if force || time.Since(w.checkedAt) >= fileCheckInterval {
		_ = w.load() // a rotation may be in progress
	}
	return w.value
}

func (w *watchedFiles[T]) load() (err error) {
	w.checkedAt = time.Now()
	contents := make([][]byte, len(w.paths))
	for i, path := range w.paths {
		if path == "" {
			continue
		}
		if contents[i], err = readText(path); err != nil {
			return err
		}
	}
	if slices.EqualFunc(contents, w.contents, bytes.Equal) {
		return nil
	}
	value, err := w.parse(contents)
	if err == nil {
		w.contents, w.value = contents, value
	}
	return err
}

// readText returns a file as UTF-8. Windows editors and shells add a byte order mark, and may use UTF-16.
func readText(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	if err == nil {
		data, _, err = transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	}
	return data, err
}

// TLSFiles is a TLS configuration that follows PEM files on disk. While the files are missing or
// inconsistent, the last valid configuration stays in use. It is safe for concurrent use.
type TLSFiles struct{ get func(force bool) *tls.Config }

// LoadTLSFiles reads a CA bundle (default: system roots), a client certificate (default: none) and its
// private key (default: in certFile). An empty path selects the default.
func LoadTLSFiles(caFile, certFile, keyFile string) (*TLSFiles, error) {
	if certFile == "" && keyFile != "" {
		return nil, errors.New("a private key requires a client certificate")
	}
	files, err := watchFiles([]string{caFile, certFile, cmp.Or(keyFile, certFile)}, func(pem [][]byte) (*tls.Config, error) {
		config := &tls.Config{}
		if caFile != "" {
			config.RootCAs = x509.NewCertPool()
			if !config.RootCAs.AppendCertsFromPEM(pem[0]) {
				return nil, fmt.Errorf("%s contains no PEM-encoded certificate", caFile)
			}
		}
		if certFile != "" {
			cert, err := tls.X509KeyPair(pem[1], pem[2])
			if err != nil {
				return nil, fmt.Errorf("%s: %w", certFile, err)
			}
			// With Config.Certificates, Go would withhold it unless the server lists its CA.
			config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &cert, nil }
		}
		return config, nil
	})
	if err != nil {
		return nil, err
	}
	return &TLSFiles{get: files.get}, nil
}

// Config returns the configuration, reading the files at most once a second. The pointer changes only
// when the files do, and the caller should then reconnect. The caller must not modify the result.
func (f *TLSFiles) Config() *tls.Config { return f.get(false) }

// Reload is like Config, but always reads the files.
func (f *TLSFiles) Reload() *tls.Config { return f.get(true) }
