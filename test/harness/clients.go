package harness

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// Node returns the program that runs users of the TypeScript client. It skips the test unless that is built.
func Node(t testing.TB) string {
	t.Helper()
	madeByClients(t, "clients/typescript/dist/esm/index.js")
	program, err := exec.LookPath("node")
	if err != nil {
		t.Skip(err)
	}
	return program
}

// Python returns a Python with the dependencies of the Python client, or skips the test.
func Python(t testing.TB) string {
	t.Helper()
	return madeByClients(t, "bin/python-env/bin/python")
}

func madeByClients(t testing.TB, name string) (path string) {
	t.Helper()
	root, err := moduleRoot()
	if err != nil {
		t.Fatal(err)
	}
	path = filepath.Join(root, name)
	if _, err := os.Stat(path); err != nil {
		t.Skipf("%s is missing: run make clients", name)
	}
	return path
}
