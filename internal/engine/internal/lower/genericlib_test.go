package lower

import (
	"go/types"
	"testing"
)

// TestLibraryHasStandardSignatures compares the functions in lib/ with those of the standard
// library.
func TestLibraryHasStandardSignatures(t *testing.T) {
	for path, p := range library() {
		std, err := libImporter.Import(path)
		if err != nil {
			t.Fatal(err)
		}
		for name := range p.funcs {
			if name == libraryMin {
				continue
			}
			want, ok := std.Scope().Lookup(name).(*types.Func)
			if !ok {
				t.Errorf("%s.%s is not in the standard library", path, name)
				continue
			}
			if got := p.pkg.Scope().Lookup(name); !types.Identical(got.Type(), want.Type()) {
				t.Errorf("%s.%s: %v, want %v", path, name, got.Type(), want.Type())
			}
		}
	}
}
