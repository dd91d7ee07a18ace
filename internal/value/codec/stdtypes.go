package codec

import (
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/base64"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/big"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"regexp"
	"slices"
	"sort"
	"strconv"
	"strings"
	"sync"
	"time"

	"farm/internal/value/os"
)

// privateErrors has a value of each private type behind the error constructors of the standard
// library. These types are encoded field by field, so that errors keep their identity and the
// errors that they wrap.
var privateErrors = []error{errors.New(""), fmt.Errorf("%w", io.EOF), fmt.Errorf("%w%w", io.EOF, io.EOF), errors.Join(io.EOF)}

// StdTypes has, by their ids, the named types of the standard library that interfaces may hold,
// because a decoding process finds them here. Its initializer also adds the types of privateErrors
// to fieldwiseTypes.
var StdTypes = func() map[string]reflect.Type {
	m := map[string]reflect.Type{}
	add := func(ts ...reflect.Type) {
		for _, t := range ts {
			m[StoredID(t)] = t
		}
	}
	for _, err := range privateErrors {
		fieldwiseTypes[reflect.TypeOf(err).Elem()] = true
	}
	for _, set := range []map[reflect.Type]bool{fieldwiseTypes, extendedTypes} {
		for t := range set {
			addNamedTypes(t, m)
		}
	}
	add(reflect.TypeFor[time.Time](), reflect.TypeFor[time.Duration](), reflect.TypeFor[time.Month](),
		reflect.TypeFor[time.Weekday](), reflect.TypeFor[time.ParseError](), reflect.TypeFor[time.Location](),
		reflect.TypeFor[big.Int](), reflect.TypeFor[big.Float](), reflect.TypeFor[big.Rat](), reflect.TypeFor[big.Word](),
		reflect.TypeFor[big.Accuracy](), reflect.TypeFor[big.RoundingMode](), reflect.TypeFor[big.ErrNaN](),
		reflect.TypeFor[rand.PCG](), reflect.TypeFor[rand.ChaCha8](), reflect.TypeFor[regexp.Regexp](),
		reflect.TypeFor[strings.Builder](), reflect.TypeFor[sync.Mutex](), reflect.TypeFor[sync.RWMutex](),
		reflect.TypeFor[sync.WaitGroup](), reflect.TypeFor[json.Number](), reflect.TypeFor[json.RawMessage](),
		reflect.TypeFor[json.SyntaxError](), reflect.TypeFor[json.Delim](), reflect.TypeFor[sort.IntSlice](),
		reflect.TypeFor[sort.StringSlice](), reflect.TypeFor[sort.Float64Slice](), reflect.TypeFor[strconv.NumError](),
		reflect.TypeFor[csv.ParseError](), reflect.TypeFor[base64.CorruptInputError](), reflect.TypeOf(context.DeadlineExceeded),
		reflect.TypeFor[fmt.Stringer](), reflect.TypeFor[sort.Interface](), reflect.TypeFor[rand.Source](),
		reflect.TypeOf(md5.New()).Elem(), reflect.TypeOf(sha1.New()).Elem(), reflect.TypeOf(sha256.New()).Elem(),
		reflect.TypeFor[io.Writer](), reflect.TypeFor[io.Reader](), reflect.TypeFor[os.File](), reflectType, reflectValue)
	return m
}()

// addressTypes are the types of network addresses. They have encodings of their own, and cells can
// import them. They are not among StdTypes, so only an engine finds them in an interface.
var addressTypes = map[string]reflect.Type{
	"net/netip.Addr": reflect.TypeFor[netip.Addr](), "net/netip.AddrPort": reflect.TypeFor[netip.AddrPort](),
	"net/netip.Prefix": reflect.TypeFor[netip.Prefix](),
}

// CompiledStdType returns the type of the standard library with an id, or nil if this package does
// not contain that type.
func CompiledStdType(id string) reflect.Type {
	return cmp.Or(StdTypes[id], ErrorTypes()[id], addressTypes[id])
}

// addNamedTypes adds a type and the types of its fields and elements, if they have names.
func addNamedTypes(t reflect.Type, to map[string]reflect.Type) {
	if t.Name() != "" && t.PkgPath() != "" {
		key := StoredID(t)
		if to[key] != nil {
			return
		}
		to[key] = t
	}
	switch t.Kind() {
	case reflect.Struct:
		for f := range t.Fields() {
			addNamedTypes(f.Type, to)
		}
	case reflect.Map:
		addNamedTypes(t.Key(), to)
		addNamedTypes(t.Elem(), to)
	case reflect.Pointer, reflect.Slice, reflect.Array:
		addNamedTypes(t.Elem(), to)
	}
}

// FindsType reports whether Decode finds a named type of the standard library without an engine.
func FindsType(pkg, name string) bool { return StdTypes[pkg+"."+name] != nil }

// The types of big numbers. Their digits lie outside their own memory, so package track must hash
// the digits to notice a change.
var (
	BigIntType = reflect.TypeFor[big.Int]()
	BigRatType = reflect.TypeFor[big.Rat]()
)

// hasDigits returns Plan.HasDigits for a type whose components are finished.
func hasDigits(pl *Plan) bool {
	switch pl.Kind {
	case Opaque:
		return pl.Type == BigIntType || pl.Type == BigRatType
	case Array:
		return pl.Elem.HasDigits
	default:
		return slices.ContainsFunc(pl.Fields, func(f Field) bool { return f.Plan.HasDigits })
	}
}
