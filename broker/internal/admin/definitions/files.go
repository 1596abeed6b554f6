package definitions

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
)

// ReadFiles reads a file, or the .json files of a directory in the order of their names. Hidden
// files and subdirectories are left out.
func ReadFiles(path string) (files []File, err error) {
	paths, err := listFiles(path)
	if err != nil {
		return nil, err
	}
	room := int64(MaxBytes)
	for _, name := range paths {
		data, err := readAtMost(name, room+1)
		if err != nil {
			return nil, err
		}
		room -= int64(len(data))
		if room < 0 {
			return nil, fmt.Errorf("%s: definitions may have at most %d MiB", path, MaxBytes>>20)
		}
		files = append(files, File{name, data})
	}
	return files, nil
}

func listFiles(path string) (paths []string, err error) {
	if !isDirectory(path) {
		return []string{path}, nil
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		name := filepath.Join(path, e.Name())
		if strings.EqualFold(filepath.Ext(name), ".json") && !strings.HasPrefix(e.Name(), ".") && !isDirectory(name) {
			paths = append(paths, name)
		}
	}
	if len(paths) == 0 {
		return nil, fmt.Errorf("the directory %s has no .json file", path)
	}
	return paths, nil
}

func isDirectory(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

func readAtMost(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, limit))
}
