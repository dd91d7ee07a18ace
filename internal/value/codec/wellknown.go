package codec

import (
	"archive/tar"
	"archive/zip"
	"bufio"
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"context"
	"encoding/csv"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"image"
	"io"
	"io/fs"
	"net/mail"
	"path"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"time"
	"unsafe"
)

// Some pointers are stored by a name instead of their target, because their identity matters:
// pointers to variables of the standard library and of the host process, and time zones. This file
// converts between such pointers and their names.

// WellKnownByName has pointers to variables of the standard library. Encode writes these pointers
// by name, so that err == io.EOF still holds after Decode. wellKnownNames is the inverse.
var WellKnownByName, wellKnownNames = func() (map[string]reflect.Value, map[unsafe.Pointer]string) {
	names := map[string]any{
		"io.EOF": io.EOF, "io.ErrUnexpectedEOF": io.ErrUnexpectedEOF, "io.ErrShortWrite": io.ErrShortWrite,
		"io.ErrShortBuffer": io.ErrShortBuffer, "io.ErrClosedPipe": io.ErrClosedPipe, "io.ErrNoProgress": io.ErrNoProgress,
		"context.Canceled": context.Canceled, "strconv.ErrRange": strconv.ErrRange, "strconv.ErrSyntax": strconv.ErrSyntax,
		"bytes.ErrTooLarge": bytes.ErrTooLarge, "errors.ErrUnsupported": errors.ErrUnsupported,
		"csv.ErrFieldCount": csv.ErrFieldCount, "csv.ErrQuote": csv.ErrQuote, "csv.ErrBareQuote": csv.ErrBareQuote,
		"fs.ErrNotExist": fs.ErrNotExist, "fs.ErrExist": fs.ErrExist, "fs.ErrPermission": fs.ErrPermission,
		"fs.ErrInvalid": fs.ErrInvalid, "fs.ErrClosed": fs.ErrClosed,
		"tar.ErrFieldTooLong": tar.ErrFieldTooLong, "tar.ErrHeader": tar.ErrHeader,
		"tar.ErrInsecurePath": tar.ErrInsecurePath, "tar.ErrWriteAfterClose": tar.ErrWriteAfterClose,
		"tar.ErrWriteTooLong": tar.ErrWriteTooLong, "zip.ErrAlgorithm": zip.ErrAlgorithm,
		"zip.ErrChecksum": zip.ErrChecksum, "zip.ErrFormat": zip.ErrFormat,
		"zip.ErrInsecurePath": zip.ErrInsecurePath, "bufio.ErrAdvanceTooFar": bufio.ErrAdvanceTooFar,
		"bufio.ErrBadReadCount": bufio.ErrBadReadCount, "bufio.ErrBufferFull": bufio.ErrBufferFull,
		"bufio.ErrFinalToken": bufio.ErrFinalToken, "bufio.ErrInvalidUnreadByte": bufio.ErrInvalidUnreadByte,
		"bufio.ErrInvalidUnreadRune": bufio.ErrInvalidUnreadRune, "bufio.ErrNegativeAdvance": bufio.ErrNegativeAdvance,
		"bufio.ErrNegativeCount": bufio.ErrNegativeCount, "bufio.ErrTooLong": bufio.ErrTooLong,
		"gzip.ErrChecksum": gzip.ErrChecksum, "gzip.ErrHeader": gzip.ErrHeader,
		"zlib.ErrChecksum": zlib.ErrChecksum, "zlib.ErrDictionary": zlib.ErrDictionary,
		"zlib.ErrHeader": zlib.ErrHeader, "hex.ErrLength": hex.ErrLength,
		"image.ErrFormat": image.ErrFormat, "fs.SkipAll": fs.SkipAll,
		"fs.SkipDir": fs.SkipDir, "mail.ErrHeaderNotPresent": mail.ErrHeaderNotPresent,
		"path.ErrBadPattern": path.ErrBadPattern, "filepath.ErrBadPattern": filepath.ErrBadPattern,
		"crc32.IEEETable": crc32.IEEETable, "time.UTC": time.UTC, "time.Local": time.Local,
	}
	byAddr, byName := map[unsafe.Pointer]string{}, map[string]reflect.Value{}
	for name, v := range names {
		byAddr[reflect.ValueOf(v).UnsafePointer()] = name
		byName[name] = reflect.ValueOf(v)
	}
	return byName, byAddr
}()

// Host has variables of this process that cells can use, such as os.Stdout, by name. Encode
// writes pointers to them by name. Decode replaces each name with a pointer to the variable in
// its own process.
type Host map[string]reflect.Value

// pointerName returns the name that Encode writes for a pointer in place of its target, or "" if
// there is none. pl describes the pointer's type.
func (g *Graph) pointerName(pl *Plan, target unsafe.Pointer) string {
	if name := wellKnownNames[target]; name != "" || target == nil {
		return name
	}
	if pl.Elem.Type == reflect.TypeFor[time.Location]() {
		return zoneText((*time.Location)(target))
	}
	for name, v := range g.host {
		if v.UnsafePointer() == target {
			return name
		}
	}
	return ""
}

// namedPointer returns the pointer of type rt that Encode wrote as name.
func (c Codec) namedPointer(rt reflect.Type, name string) (unsafe.Pointer, error) {
	v, ok := WellKnownByName[name]
	if !ok {
		v, ok = c.Host[name]
	}
	if !ok && rt == reflect.TypeFor[*time.Location]() {
		loc, err := parseZone(name)
		return unsafe.Pointer(loc), err
	}
	if !ok || v.Type() != rt {
		return nil, fmt.Errorf("there is no %v called %q", rt, name)
	}
	return v.UnsafePointer(), nil
}

// zoneText returns a time zone as text: "Europe/Berlin", or "+01:00 CET" for a zone made by
// time.FixedZone. It returns "" if another process could not recreate the zone from its text.
func zoneText(loc *time.Location) string {
	name := loc.String()
	if t := time.Unix(0, 0).In(loc); isFixed(t) {
		if abbr, offset := t.Zone(); abbr == name {
			return offsetText(offset) + " " + name
		}
	}
	known, err := namedZone(name)
	if err != nil || !sameZone(known, loc) {
		return ""
	}
	return name
}

// sameZone reports whether two zones have the same rules.
func sameZone(a, b *time.Location) bool {
	if a == b {
		return true
	}
	// Compare copies without the private cache fields, which depend on when a zone was loaded.
	copyA, copyB := *a, *b
	for _, v := range []reflect.Value{reflect.ValueOf(&copyA).Elem(), reflect.ValueOf(&copyB).Elem()} {
		for f, field := range v.Fields() {
			if strings.HasPrefix(f.Name, "cache") {
				reflect.NewAt(f.Type, field.Addr().UnsafePointer()).Elem().SetZero()
			}
		}
	}
	return reflect.DeepEqual(copyA, copyB)
}

// offsetText returns an offset in seconds east of UTC as "+01:00", or as "+01:00:30" if it has
// seconds.
func offsetText(offset int) string {
	sign := "+"
	if offset < 0 {
		sign, offset = "-", -offset
	}
	text := fmt.Sprintf("%s%02d:%02d", sign, offset/3600, offset/60%60)
	if s := offset % 60; s != 0 {
		text += fmt.Sprintf(":%02d", s)
	}
	return text
}

// parseZone returns the zone for a text of zoneText. Equal texts give the same *time.Location.
func parseZone(text string) (*time.Location, error) {
	if text == "" || !strings.ContainsRune("+-", rune(text[0])) {
		return namedZone(text)
	}
	clock, name, hasName := strings.Cut(text[1:], " ")
	offset, ok := parseOffset(clock)
	if !hasName || !ok {
		return nil, fmt.Errorf("%q is not a time zone", text)
	}
	if text[0] == '-' {
		offset = -offset
	}
	return fixedZone(name, offset), nil
}

// parseOffset returns the seconds for a text of offsetText without its sign.
func parseOffset(clock string) (seconds int, ok bool) {
	units := [...]int{3600, 60, 1} // hours, minutes and seconds
	for i, part := range strings.Split(clock, ":") {
		n, err := strconv.Atoi(part)
		if err != nil || n < 0 || i >= len(units) {
			return 0, false
		}
		seconds += n * units[i]
	}
	return seconds, true
}
