package formats

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// pack returns the contents of dir as a compressed tar archive. It keeps modification times, which
// retention may read, but not owners. It fails if a file contains the location of dir.
func pack(dir string) ([]byte, error) {
	var out bytes.Buffer
	compressor, _ := gzip.NewWriterLevel(&out, gzip.BestCompression) // fails only for an invalid level
	archive := tar.NewWriter(compressor)
	files := os.DirFS(dir)
	err := fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		header := &tar.Header{Typeflag: tar.TypeDir, Name: name, Mode: int64(info.Mode().Perm()), ModTime: info.ModTime()}
		if entry.IsDir() {
			return archive.WriteHeader(header)
		}
		content, err := fs.ReadFile(files, name)
		if err != nil {
			return err
		}
		if bytes.Contains(content, []byte(dir)) {
			return fmt.Errorf("%s contains the temporary path %s", name, dir)
		}
		header.Typeflag, header.Size = tar.TypeReg, int64(len(content))
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		_, err = archive.Write(content)
		return err
	})
	err = errors.Join(err, archive.Close(), compressor.Close())
	return out.Bytes(), err
}

// unpack extracts an archive from pack into dir.
func unpack(data []byte, dir string) error {
	decompressor, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return err
	}
	for archive := tar.NewReader(decompressor); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if !filepath.IsLocal(header.Name) {
			return fmt.Errorf("%s is outside the archive", header.Name)
		}
		if err := extract(archive, header, filepath.Join(dir, header.Name)); err != nil {
			return err
		}
	}
}

func extract(archive io.Reader, header *tar.Header, path string) error {
	if header.Typeflag == tar.TypeDir {
		return os.MkdirAll(path, header.FileInfo().Mode().Perm())
	}
	content, err := io.ReadAll(archive)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(path, content, header.FileInfo().Mode().Perm()); err != nil {
		return err
	}
	return os.Chtimes(path, header.ModTime, header.ModTime)
}
