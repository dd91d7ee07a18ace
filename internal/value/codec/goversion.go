package codec

import (
	"encoding/json"
	"fmt"
	"reflect"
	"runtime"
	"strings"
	"unsafe"

	celljson "farm/internal/base/text/celljson"
	"farm/internal/base/userpackage"
	"farm/internal/value/os"
)

// Encoded values describe the types of the standard library as Go 1.26 declares them, whichever Go
// version built the process. This file hides the differences of later versions in names and fields,
// and checks that the private fields of stored types are still the same.

// jsonTypeNames has the stored names of the types that belong to encoding/json in Go 1.26, but to
// other packages in Go 1.27 or in cells.
var jsonTypeNames = map[reflect.Type]string{
	reflect.TypeFor[json.RawMessage]():     "RawMessage",
	reflect.TypeFor[celljson.RawMessage](): "RawMessage",
	reflect.TypeFor[json.Marshaler]():      "Marshaler",
	reflect.TypeFor[json.Unmarshaler]():    "Unmarshaler",
	reflect.TypeFor[celljson.Encoder]():    "Encoder",
}

// module is the path of farm's module, which "make module-path" changes.
const module = "farm"

// storedPathOfFile is the import path of the os.File of cells in encoded values, as after
// "var w io.Writer = os.Stdout". It is a part of the format, although no package has it.
const storedPathOfFile = module + "/namespace/internal/os"

// StoredName returns the import path and the name of a type in encoded values.
func StoredName(rt reflect.Type) (pkg, name string) {
	if name, ok := jsonTypeNames[rt]; ok {
		return celljson.Path, name
	}
	if rt == reflect.TypeFor[os.File]() {
		return storedPathOfFile, rt.Name()
	}
	return userpackage.InCell(rt.PkgPath(), rt.Name())
}

// StoredID returns the id of a named type.
func StoredID(rt reflect.Type) string {
	pkg, name := StoredName(rt)
	return pkg + "." + name
}

// causeField is the last field of unmarshalTypeError in Go 1.27. Go 1.26 lacks it.
const causeField = "Err"

var unmarshalTypeError = reflect.TypeFor[json.UnmarshalTypeError]()

// hasUnstoredCause reports whether the struct at p has a value in a field that StoredFields omits.
func hasUnstoredCause(rt reflect.Type, p unsafe.Pointer) bool {
	if rt != unmarshalTypeError {
		return false
	}
	cause := reflect.NewAt(rt, p).Elem().FieldByName(causeField)
	return cause.IsValid() && !cause.IsNil()
}

// StoredFields returns the fields of a struct type as encoded values describe them.
func StoredFields(rt reflect.Type) []reflect.StructField {
	fields := make([]reflect.StructField, 0, rt.NumField())
	for f := range rt.Fields() {
		isCause := rt == unmarshalTypeError && f.Name == causeField
		if isCause || IsMessageState(f) {
			continue
		}
		f.Tag = reflect.StructTag(celljson.DeclaredTag(f.Tag)) // as in the source, not as an engine has changed it
		fields = append(fields, f)
	}
	return fields
}

// CheckGoVersion returns an error if the Go version that built this program has changed a type of
// the standard library whose private fields are stored. Other nodes could not read such values.
func CheckGoVersion() error {
	for line := range strings.Lines(privateLayouts) {
		id, want, _ := strings.Cut(strings.TrimSpace(line), " ")
		if rt := StdTypes[id]; rt != nil && layoutText(rt) != want {
			return fmt.Errorf("this worker was built with %s, in which the type %s differs from the one that namespaces store; "+
				"build farm with Go 1.27 (GOTOOLCHAIN=go1.27.5), or install a newer farm", runtime.Version(), id)
		}
	}
	return nil
}

// layoutText returns the underlying type of rt, as in privateLayouts.
func layoutText(rt reflect.Type) string {
	switch rt.Kind() {
	case reflect.Struct:
		var fields []string
		for f := range rt.Fields() {
			fields = append(fields, f.Name+" "+f.Type.String())
		}
		return "{" + strings.Join(fields, "; ") + "}"
	case reflect.Array:
		return fmt.Sprintf("[%d]%v", rt.Len(), rt.Elem())
	}
	return rt.Kind().String()
}

// privateLayouts lists the standard types whose private fields are stored (fieldwiseTypes and
// extendedTypes), each with its id and its layoutText. A line must never change. The variable is no
// constant, so that a test can replace it with the linker.
var privateLayouts = `bufio.Reader {buf []uint8; rd io.Reader; r int; w int; err error; lastByte int; lastRuneSize int}
bufio.Scanner {r io.Reader; split bufio.SplitFunc; maxTokenSize int; token []uint8; buf []uint8; start int; end int; err error; empties int; scanCalled bool; done bool}
bufio.Writer {err error; buf []uint8; n int; wr io.Writer}
bytes.Buffer {buf []uint8; off int; lastRead bytes.readOp}
bytes.Reader {s []uint8; i int64; prevRune int}
container/list.Element {next *list.Element; prev *list.Element; list *list.List; Value interface {}}
container/list.List {root list.Element; len int}
container/ring.Ring {next *ring.Ring; prev *ring.Ring; Value interface {}}
context.backgroundCtx {emptyCtx context.emptyCtx}
context.emptyCtx {}
context.todoCtx {emptyCtx context.emptyCtx}
crypto/internal/fips140/hmac.HMAC {opad []uint8; ipad []uint8; outer hash.Hash; inner hash.Hash; marshaled bool; forHKDF bool; keyLen int}
encoding/csv.Reader {Comma int32; Comment int32; FieldsPerRecord int; LazyQuotes bool; TrimLeadingSpace bool; ReuseRecord bool; TrailingComma bool; r *bufio.Reader; numLine int; offset int64; rawBuffer []uint8; recordBuffer []uint8; fieldIndexes []int; fieldPositions []csv.position; lastRecord []string}
encoding/csv.Writer {Comma int32; UseCRLF bool; w *bufio.Writer}
encoding/csv.position {line int; col int}
encoding/json.Encoder {w io.Writer; err error; escapeHTML bool; indentBuf []uint8; indentPrefix string; indentValue string}
encoding/json.SyntaxError {msg string; Offset int64}
errors.errorString {s string}
errors.joinError {errs []error}
fmt.wrapError {msg string; err error}
fmt.wrapErrors {msg string; errs []error}
hash/crc32.digest {crc uint32; tab *crc32.Table}
hash/fnv.sum128 [2]uint64
hash/fnv.sum128a [2]uint64
hash/fnv.sum32 uint32
hash/fnv.sum32a uint32
hash/fnv.sum64 uint64
hash/fnv.sum64a uint64
io.SectionReader {r io.ReaderAt; base int64; off int64; limit int64; n int64}
io.multiReader {readers []io.Reader}
io.multiWriter {writers []io.Writer}
io.teeReader {r io.Reader; w io.Writer}
math/rand.Rand {src rand.Source; s64 rand.Source64; readVal int64; readPos int8}
math/rand.Zipf {r *rand.Rand; imax float64; v float64; q float64; s float64; oneminusQ float64; oneminusQinv float64; hxm float64; hx0minusHxm float64}
math/rand.rngSource {tap int; feed int; vec [607]int64}
math/rand/v2.Rand {src rand.Source}
math/rand/v2.Zipf {r *rand.Rand; imax float64; v float64; q float64; s float64; oneminusQ float64; oneminusQinv float64; hxm float64; hx0minusHxm float64}
net/url.Userinfo {username string; password string; passwordSet bool}
strings.Reader {s string; i int64; prevRune int}
strings.Replacer {once sync.Once; r strings.replacer; oldnew []string}
strings.byteReplacer [256]uint8
strings.byteStringReplacer {replacements [256][]uint8; toReplace []string}
strings.genericReplacer {root strings.trieNode; tableSize int; mapping [256]uint8}
strings.replacer interface
strings.singleStringReplacer {finder *strings.stringFinder; value string}
strings.stringFinder {pattern string; badCharSkip [256]int; goodSuffixSkip []int}
strings.trieNode {value string; priority int; prefix string; next *strings.trieNode; table []*strings.trieNode}
sync.Once {_ sync.noCopy; done atomic.Bool; m sync.Mutex}
sync.noCopy {}
sync/atomic.Bool {_ atomic.noCopy; v uint32}
sync/atomic.Int32 {_ atomic.noCopy; v int32}
sync/atomic.Int64 {_ atomic.noCopy; _ atomic.align64; v int64}
sync/atomic.Uint32 {_ atomic.noCopy; v uint32}
sync/atomic.Uint64 {_ atomic.noCopy; _ atomic.align64; v uint64}
sync/atomic.Uintptr {_ atomic.noCopy; v uintptr}
sync/atomic.Value {v interface {}}
sync/atomic.noCopy {}
text/tabwriter.Writer {output io.Writer; minwidth int; tabwidth int; padding int; padbytes [8]uint8; flags uint; buf []uint8; pos int; cell tabwriter.cell; endChar uint8; lines [][]tabwriter.cell; widths []int}
text/tabwriter.cell {size int; width int; htab bool}`
