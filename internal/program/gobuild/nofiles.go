package gobuild

import (
	"go/ast"
	"slices"
)

// computeOnlyPackages has standard packages that give their users no way to change a file or the
// working directory.
var computeOnlyPackages = []string{
	"bufio", "bytes", "cmp", "container/heap", "container/list", "container/ring", "context", "crypto/md5", "crypto/sha1",
	"crypto/sha256", "crypto/sha512", "embed", "encoding/base64", "encoding/binary", "encoding/csv", "encoding/hex",
	"encoding/json", "errors", "fmt", "hash", "hash/crc32", "hash/fnv", "io", "iter", "maps", "math", "math/big", "math/bits",
	"math/cmplx", "math/rand", "math/rand/v2", "regexp", "slices", "sort", "strconv", "strings", "sync", "sync/atomic", "time",
	"unicode", "unicode/utf16", "unicode/utf8",
}

// onlyComputes reports whether it is certain that the package changes neither files nor the working
// directory. The runtime can then skip its checks of the folders between two calls.
func (s *Source) onlyComputes() bool {
	if len(s.listed.SFiles) > 0 { // assembly can make system calls
		return false
	}
	mayUseFiles := func(i *ast.ImportSpec) bool {
		return !slices.Contains(computeOnlyPackages, importPath(i))
	}
	return !slices.ContainsFunc(s.Files, func(f *File) bool { return f.err != nil || slices.ContainsFunc(f.Syntax.Imports, mayUseFiles) })
}
