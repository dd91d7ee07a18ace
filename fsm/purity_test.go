package fsm

import (
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strconv"
	"testing"
)

// The code that computes the state uses no clock, random number, file or network, and starts no
// goroutine. Package scheduler has a similar test for its own code, which also checks the order of
// map iterations.
func TestApplyPathIsPure(t *testing.T) {
	allowed := []string{"bytes", "crypto/sha256", "encoding/binary", "errors", "fmt", "hash/crc32", "runtime/debug", "slices", "strings",
		"github.com/hashicorp/raft", "farm/internal/base/wire", "farm/scheduler", "farm/scheduler/record", "farm/scheduler/since"}
	for _, name := range []string{"apply.go", "entry.go", "meta.go", "overlay/overlay.go", "sum.go"} {
		f, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, i := range f.Imports {
			if path, _ := strconv.Unquote(i.Path.Value); !slices.Contains(allowed, path) {
				t.Errorf("%s imports %s", name, path)
			}
		}
		ast.Inspect(f, func(n ast.Node) bool {
			switch n.(type) {
			case *ast.GoStmt, *ast.SelectStmt, *ast.SendStmt, *ast.ChanType:
				t.Errorf("%s: a %T", name, n)
			}
			return true
		})
	}
}
