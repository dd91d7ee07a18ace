package tablefile

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
	"pgregory.net/rapid"

	"farm/internal/tables/records"
	_ "farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
)

// parquetOf returns a file that the library writes from structs.
func parquetOf[T any](t rapid.TB, rows []T, options ...parquet.WriterOption) []byte {
	t.Helper()
	var file bytes.Buffer
	w := parquet.NewGenericWriter[T](&file, options...)
	for i := range rows {
		_, err := w.Write(rows[i : i+1])
		must(t, err)
	}
	must(t, w.Close())
	return file.Bytes()
}

// Other programs see columns in the order of the keys, with ordinary types.
func TestTypesOfColumns(t *testing.T) {
	file := mustWrite(t, records.Parquet, `{"s":"x","i":1,"u":1,"f":1,"b":true,"big":1,"list":[1],"mixed":1}`+"\nnull\n"+
		`{"s":"NaN","i":-2,"u":18446744073709551615,"f":"NaN","big":123456789012345678901234567890,"list":null,"mixed":"x"}`+"\n")
	f, err := parquet.OpenFile(bytes.NewReader(file), int64(len(file)))
	must(t, err)
	var got []string
	for _, c := range f.Root().Columns() {
		got = append(got, c.Name()+" "+c.Type().String())
	}
	if want := []string{"s STRING", "i INT(64,true)", "u INT(64,false)", "f DOUBLE", "b BOOLEAN", "big JSON", "list JSON", "mixed JSON"}; !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}

// Nested values arrive complete, wherever pages and row groups end.
func TestNestedColumns(t *testing.T) {
	type item struct {
		Name *string
		Tags []int32 `parquet:",list"`
	}
	type row struct {
		ID     uint32
		Items  []item `parquet:",list"`
		Inner  *item
		Plain  []string `parquet:",dict"`
		Counts map[string]int64
	}
	items := rapid.Custom(func(t *rapid.T) item {
		return item{rapid.Ptr(someText, true).Draw(t, "name"), rapid.SliceOfN(rapid.Int32(), 0, 40).Draw(t, "tags")}
	})
	rows := rapid.Custom(func(t *rapid.T) row {
		return row{rapid.Uint32().Draw(t, "id"), rapid.SliceOfN(items, 0, 3).Draw(t, "items"), rapid.Ptr(items, true).Draw(t, "inner"),
			rapid.SliceOfN(someText, 0, 3).Draw(t, "plain"), rapid.MapOfN(someText, rapid.Int64(), 0, 3).Draw(t, "counts")}
	})
	codecs := []compress.Codec{&parquet.Uncompressed, &parquet.Snappy, &parquet.Gzip, &parquet.Zstd, &parquet.Brotli, &parquet.Lz4Raw}
	rapid.Check(t, func(t *rapid.T) {
		all := rapid.SliceOfN(rows, 0, 8).Draw(t, "rows")
		file := parquetOf(t, all, parquet.Compression(codecs[rapid.IntRange(0, len(codecs)-1).Draw(t, "codec")]), parquet.DataPageVersion(rapid.IntRange(1, 2).Draw(t, "version")),
			parquet.PageBufferSize(rapid.IntRange(16, 1000).Draw(t, "page")), parquet.MaxRowsPerRowGroup(rapid.Int64Range(1, 8).Draw(t, "group")))
		var want strings.Builder
		for _, r := range all {
			must(t, json.NewEncoder(&want).Encode(r))
		}
		if got, _, err := read(records.Parquet, file, records.ReaderOptions{}); err != nil || !reflect.DeepEqual(values(t, got), values(t, want.String())) {
			t.Fatalf("%s%v\nwant %s", got, err, &want)
		}
	})
}

func TestLogicalTypes(t *testing.T) {
	type row struct {
		Day   int32     `parquet:",date"`
		At    time.Time `parquet:",timestamp(microsecond)"`
		Local time.Time `parquet:",timestamp(millisecond:local)"`
		Price int64     `parquet:",decimal(3:10)"`
		Wide  [9]byte   `parquet:",decimal(1:20)"`
		ID    [16]byte  `parquet:",uuid"`
		Small float32
		Raw   []byte
	}
	at := time.Date(1969, 12, 31, 18, 0, 0, 5e8, time.UTC)
	file := parquetOf(t, []row{{19753, at, at, -5, [9]byte{0xff}, [16]byte{15: 1}, 0.1, []byte{0xff}}})
	const want = `{"Day":"2024-01-31","At":"1969-12-31T18:00:00.5Z","Local":"1969-12-31T18:00:00.5","Price":-0.005,"Wide":-1844674407370955161.6,` +
		`"ID":"00000000-0000-0000-0000-000000000001","Small":0.1,"Raw":"/w=="}` + "\n"
	if got, _, err := read(records.Parquet, file, records.ReaderOptions{}); got != want {
		t.Errorf("%s%v", got, err)
	}
}

// withPage returns a file of one page in which change has altered the header and the content of the
// page.
func withPage(t *testing.T, file []byte, change func(h *format.PageHeader, page []byte)) []byte {
	t.Helper()
	f, err := parquet.OpenFile(bytes.NewReader(file), int64(len(file)))
	must(t, err)
	protocol := &thrift.CompactProtocol{}
	r := protocol.NewReaderFromBytes(file[4:])
	var h format.PageHeader
	must(t, thrift.NewDecoder(r).Decode(&h))
	page := bytes.Clone(file[4+r.BytesRead():][:h.CompressedPageSize])
	h.CRC = 0
	change(&h, page)
	head, err := thrift.Marshal(protocol, &h)
	must(t, err)
	f.Metadata().RowGroups[0].Columns[0].MetaData.TotalCompressedSize = int64(len(head) + len(page))
	footer, err := thrift.Marshal(protocol, f.Metadata())
	must(t, err)
	return slices.Concat([]byte("PAR1"), head, page, footer, binary.LittleEndian.AppendUint32(nil, uint32(len(footer))), []byte("PAR1"))
}

// The reader does not allocate what a damaged file claims, and stops a row at its limit.
func TestLimitsOfParquet(t *testing.T) {
	type text struct{ S string }
	type list struct {
		L []string `parquet:",dict"`
	}
	file := func(codec compress.Codec) []byte {
		return parquetOf(t, []text{{strings.Repeat("x", 10_000)}}, parquet.Compression(codec))
	}
	huge := []byte{0x29, 0xfc, 0xff, 0xff, 0xff, 0xff, 0x07} // a schema of 2³¹-1 elements
	for name, c := range map[string]struct {
		file []byte
		want string
	}{
		"a huge page":      {withPage(t, file(&parquet.Zstd), func(h *format.PageHeader, _ []byte) { h.UncompressedPageSize = MaxPageBytes + 1 }), "limit exceeded"},
		"many values":      {withPage(t, file(&parquet.Zstd), func(h *format.PageHeader, _ []byte) { h.DataPageHeaderV2.V.NumValues = 1 << 30 }), "limit exceeded"},
		"a larger content": {withPage(t, file(&parquet.Gzip), func(h *format.PageHeader, _ []byte) { h.UncompressedPageSize = 10 }), "size that it claims"},
		"damaged lz4":      {withPage(t, file(&parquet.Lz4Raw), func(_ *format.PageHeader, page []byte) { clear(page) }), "size that it claims"},
		"a huge schema":    {slices.Concat([]byte("PAR1"), huge, []byte{byte(len(huge)), 0, 0, 0}, []byte("PAR1")), "damaged"},
		"a long text":      {parquetOf(t, []text{{strings.Repeat("x", testMaxRecord+1)}}), "in row 1: limit exceeded"},
		"a long list":      {parquetOf(t, []list{{slices.Repeat([]string{strings.Repeat("x", 10_000)}, 1000)}}), "in row 1: limit exceeded"},
		"another format":   {[]byte("name,amount\nx,1\n"), "--format"},
	} {
		_, _, err := read(records.Parquet, c.file, records.ReaderOptions{})
		if !strings.Contains(fmt.Sprint(err), c.want) || errors.Is(err, records.ErrLimit) != strings.Contains(c.want, "limit") {
			t.Errorf("%s: %v, want %s", name, err, c.want)
		}
	}
}

// The writer ends row groups, so that neither it nor a reader holds the whole table.
func TestLargeTableHasRowGroups(t *testing.T) {
	tier.Gate(t)
	const size = testMaxRecord / 2
	want := strings.Repeat(`"`+strings.Repeat("x", size)+"\"\n", rowGroupBytes/size+1)
	file := mustWrite(t, records.Parquet, want)
	f, err := parquet.OpenFile(bytes.NewReader(file), int64(len(file)))
	must(t, err)
	if footer := binary.LittleEndian.Uint32(file[len(file)-8:]); len(f.RowGroups()) != 2 || footer > 1000 {
		t.Errorf("%d row groups, and a footer of %d bytes", len(f.RowGroups()), footer)
	}
	if got, _, err := read(records.Parquet, file, records.ReaderOptions{}); got != want {
		t.Errorf("%d of %d bytes, %v", len(got), len(want), err)
	}
}
