package main

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"
)

// module holds the source files of a Go module, keyed by their relative paths.
type module struct {
	root  string
	code  map[string]string // the files that are not tests
	tests map[string]string
}

func readModule(root string) (*module, error) {
	m := &module{root: root, code: map[string]string{}, tests: map[string]string{}}
	files := os.DirFS(root)
	err := fs.WalkDir(files, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && name != "." && strings.HasPrefix(d.Name(), "."):
			return fs.SkipDir
		case d.IsDir() || !strings.HasSuffix(name, ".go"):
			return nil
		}
		source, err := fs.ReadFile(files, name)
		if strings.HasSuffix(name, "_test.go") {
			m.tests[name] = string(source)
		} else {
			m.code[name] = string(source)
		}
		return err
	})
	return m, err
}

// findPackage returns the directory of the package that declares a test.
func (m *module) findPackage(test string) (string, error) {
	for name, source := range m.tests {
		if strings.Contains(source, "\nfunc "+test+"(") {
			return "./" + path.Dir(name), nil
		}
	}
	return "", fmt.Errorf("test %s does not exist", test)
}
