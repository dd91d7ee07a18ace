package gobuild

import (
	"strings"
	"testing"

	"farm/internal/dev/tier"
)

// archive has the place CALL in a method that changes the object, and READ in a read.
const archive = `package shop

import "sync"

type summary struct{ total int }

type Archive struct {
	Letters []string
	size    *int           ` + "`farm:\"-\"`" + `
	index   map[string]int ` + "`farm:\"-\"`" + `
	sum     summary        ` + "`farm:\"-\"`" + `
	isValid bool           ` + "`farm:\"-\"`" + `
	once    sync.Once      ` + "`farm:\"-\"`" + `
}

func (a *Archive) Add(letter string) {
	a.Letters = append(a.Letters, letter)
	CALL
}

//farm:read
func (a *Archive) Size() int {
	READ
	return 0
}

func (a *Archive) build() { a.size = new(int) }
func (a *Archive) empty() { a.size = nil }
`

func TestCachesThatOnlyReadsAssign(t *testing.T) {
	tier.Nightly(t)
	for _, c := range []struct{ read, call, want string }{
		{"a.size = new(int)", "", "cache size,"},
		{"a.size = new(int)", "a.size = nil", ""},
		{"a.build()", "a.empty()", ""},
		{"a.build()", "a.build()", ""},
		{"a.index[`a`]++", "_ = len(a.index); a.size = nil", "cache index,"},
		{"a.index[`a`]++", "clear(a.index)", ""},
		{"a.sum.total = 1; a.isValid = true", "a.Size()", "cache sum and isValid,"},
		{"a.sum.total = 1; a.isValid = true", "a.isValid = false", ""},
		{"a.once.Do(func() { a.sum.total = 1 })", "a.once = sync.Once{}", ""},
		{"_ = a.index[`a`]", "", ""},
	} {
		source := strings.NewReplacer("READ", c.read, "CALL", c.call).Replace(archive)
		warnings, err := load(t, tree{"go.mod": goMod, "shop.go": source}.write(t, t.TempDir())).CheckCaches(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		got := strings.Join(warnings, "\n")
		isWanted := strings.Contains(got, c.want) && strings.Contains(got, "shop.go:22:19: only reads such as Archive.Size")
		if c.want == "" {
			isWanted = got == ""
		}
		if !isWanted {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
