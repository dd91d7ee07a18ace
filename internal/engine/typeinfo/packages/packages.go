// Package packages lists the packages that a cell may import. It is separate from typeinfo because
// the generator of typeinfo's data needs the lists, but not the data. It is not meant for users.
package packages

import "strings"

// Allowed lists the packages of the standard library that a cell may import. After adding a
// package, run go generate. If a member reaches the machine or changes the process, add it to
// forbiddenMembers in package cell.
//
// Cells cannot import these packages:
//
//	os/exec, os/signal, os/user, syscall, embed, io/ioutil: the worker's files and processes do not
//	    belong to a namespace, and a retry on another machine would see others
//	net, net/http, net/textproto, crypto/tls, crypto/x509, mime/multipart: a cell has no network
//	    and no files
//	runtime/*, plugin, debug/*: they reach arbitrary memory or the worker itself
//	testing, log/slog, expvar, flag, mime: they affect the whole process (exit, standard streams,
//	    global variables); package farm has Logf
//	go/*: they read files
//	unique, weak, structs, testing/synctest: yaegi has no symbols for them
//
// Cells see a part of os, runtime, log, reflect and unsafe. Package cell declares that part in
// partial/, and the engine's host implements it. The rest of these packages reaches the worker's
// files, processes, settings and memory, or shows the stack and types of the engine.
var Allowed = []string{
	"archive/tar", "archive/zip", "bufio", "bytes", "cmp", "compress/bzip2", "compress/flate", "compress/gzip", "compress/lzw",
	"compress/zlib", "container/heap", "container/list", "container/ring", "context",
	"crypto/aes", "crypto/cipher", "crypto/hmac", "crypto/md5", "crypto/rand", "crypto/sha1", "crypto/sha256", "crypto/sha512",
	"crypto/subtle", "encoding", "encoding/ascii85", "encoding/asn1", "encoding/base32", "encoding/base64", "encoding/binary",
	"encoding/csv", "encoding/gob", "encoding/hex", "encoding/json", "encoding/pem", "encoding/xml",
	"errors", "fmt", "hash", "hash/adler32", "hash/crc32", "hash/crc64", "hash/fnv", "hash/maphash", "html", "html/template",
	"image", "image/color", "image/color/palette", "image/draw", "image/gif", "image/jpeg", "image/png", "index/suffixarray",
	"io", "io/fs", "iter", "maps", "math", "math/big", "math/bits", "math/cmplx", "math/rand", "math/rand/v2", "mime/quotedprintable",
	"net/mail", "net/netip", "net/url", "path", "path/filepath", "regexp", "regexp/syntax", "slices", "sort", "strconv", "strings",
	"sync", "sync/atomic", "text/scanner", "text/tabwriter", "text/template", "time", "unicode", "unicode/utf16", "unicode/utf8",
}

// VMOnly lists the allowed packages that need type names at run time. Yaegi does not provide them.
var VMOnly = []string{"encoding/gob", "encoding/xml", "html/template"}

// GonumPath begins the import paths of all gonum packages.
const GonumPath = "gonum.org/v1/gonum/"

// IsGonum reports whether a path belongs to gonum. The package need not be allowed.
func IsGonum(path string) bool { return strings.HasPrefix(path, GonumPath) }

// Gonum lists the gonum packages that a cell may import if it runs on the vm. After adding one, run
// go generate and add members that reach beyond the cell to GonumForbidden.
//
// Cells cannot import these packages:
//
//	blas/gonum, lapack/gonum, lapack/lapack64, blas/blas32, blas/cblas64: they implement mat; the
//	    list contains the two BLAS packages whose types occur in the API of mat
//	stat/card: it stores hash functions in a global table
//	graph/formats, graph/layout: one reads files, the other draws
var Gonum = []string{
	"gonum.org/v1/gonum/blas", "gonum.org/v1/gonum/blas/blas64", "gonum.org/v1/gonum/blas/cblas128",
	"gonum.org/v1/gonum/cmplxs", "gonum.org/v1/gonum/cmplxs/cscalar", "gonum.org/v1/gonum/diff/fd",
	"gonum.org/v1/gonum/dsp/fourier", "gonum.org/v1/gonum/dsp/window", "gonum.org/v1/gonum/floats",
	"gonum.org/v1/gonum/floats/scalar", "gonum.org/v1/gonum/graph", "gonum.org/v1/gonum/graph/coloring",
	"gonum.org/v1/gonum/graph/community", "gonum.org/v1/gonum/graph/encoding", "gonum.org/v1/gonum/graph/encoding/dot",
	"gonum.org/v1/gonum/graph/flow", "gonum.org/v1/gonum/graph/iterator", "gonum.org/v1/gonum/graph/multi",
	"gonum.org/v1/gonum/graph/network", "gonum.org/v1/gonum/graph/path", "gonum.org/v1/gonum/graph/simple",
	"gonum.org/v1/gonum/graph/topo", "gonum.org/v1/gonum/graph/traverse", "gonum.org/v1/gonum/integrate",
	"gonum.org/v1/gonum/integrate/quad", "gonum.org/v1/gonum/interp", "gonum.org/v1/gonum/lapack", "gonum.org/v1/gonum/mat",
	"gonum.org/v1/gonum/mathext", "gonum.org/v1/gonum/mathext/prng", "gonum.org/v1/gonum/num/quat", "gonum.org/v1/gonum/optimize",
	"gonum.org/v1/gonum/optimize/convex/lp", "gonum.org/v1/gonum/optimize/functions", "gonum.org/v1/gonum/spatial/kdtree",
	"gonum.org/v1/gonum/spatial/r2", "gonum.org/v1/gonum/spatial/r3", "gonum.org/v1/gonum/spatial/vptree", "gonum.org/v1/gonum/stat",
	"gonum.org/v1/gonum/stat/combin", "gonum.org/v1/gonum/stat/distmat", "gonum.org/v1/gonum/stat/distmv",
	"gonum.org/v1/gonum/stat/distuv", "gonum.org/v1/gonum/stat/mds", "gonum.org/v1/gonum/stat/samplemv",
	"gonum.org/v1/gonum/stat/sampleuv", "gonum.org/v1/gonum/stat/spatial",
}

// GonumForbidden maps the members of these packages that cells may not use to the reason.
var GonumForbidden = map[string]string{
	"gonum.org/v1/gonum/blas/blas64.Use":     affectsProcess,
	"gonum.org/v1/gonum/blas/cblas128.Use":   affectsProcess,
	"gonum.org/v1/gonum/optimize.NewPrinter": "it writes to the output of the process: use &optimize.Printer{Writer: os.Stdout}",
}

const affectsProcess = "it would change the arithmetic of the whole process"
