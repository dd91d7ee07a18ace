package gobuild

import (
	"bytes"
	"go/parser"
	"go/token"
	"testing"
)

func TestKeepsTempPath(t *testing.T) {
	for code, want := range map[string]bool{
		`var dir = filepath.Join(os.TempDir(), "work")`:                         true,
		`var dir = os.Getenv("TMPDIR")`:                                         true,
		`var dir = func() string { return os.TempDir() }()`:                     true,
		`func init() { s.setUp() }; func (s *S) setUp() { s.d = os.TempDir() }`: true,
		`var dir = f(); func f() string { return f() }`:                         false,
		`var dir = sync.OnceValue(func() string { return os.TempDir() })`:       false,
		`func Count() string { return os.TempDir() }`:                           false,
	} {
		syntax, err := parser.ParseFile(token.NewFileSet(), "p.go", "package p; "+code, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := keepsTempPath([]*File{{Syntax: syntax}}); got != want {
			t.Errorf("%s: %v", code, got)
		}
	}
}

func TestImportedPackageKeepsTempPath(t *testing.T) {
	for conf, want := range map[string]bool{
		`var dir = os.TempDir(); func Dir() string { return dir }`: true,
		`func Dir() string { return os.TempDir() }`:                false,
	} {
		p := load(t, tree{
			"go.mod":         goMod,
			"m.go":           `package m; import "example.com/m/pages"; func F(int) string { return pages.Folder() }`,
			"pages/pages.go": `package pages; import "example.com/m/conf"; func Folder() string { return conf.Dir() }`,
			"conf/conf.go":   `package conf; import "os"; ` + conf,
		}.write(t, t.TempDir()))
		generated, _, err := p.generate(t.Context(), p.Source, hostArch, tempPathRelease)
		if err != nil {
			t.Fatal(err)
		}
		got := false
		for _, code := range generated {
			got = got || bytes.Contains(code, []byte("InternalKeepsTempPath"))
		}
		if got != want {
			t.Errorf("%s: %v", conf, got)
		}
	}
}
