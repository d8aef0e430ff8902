package tabular_test

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/snappy"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/xpd-platform/xpd/tabular"
)

func writeNestedParquet(tb testing.TB) []byte {
	tb.Helper()
	type item struct {
		SKU      string   `parquet:"sku"`
		Discount *float64 `parquet:"discount,optional"`
		Sizes    []int32  `parquet:"sizes"`
	}
	type buyer struct {
		ID int64 `parquet:"id"`
	}
	type order struct {
		ID    int64             `parquet:"id"`
		Buyer *buyer            `parquet:"buyer,optional"`
		Items []item            `parquet:"items,list"`
		Stock map[string]*int32 `parquet:"stock"`
	}
	var file bytes.Buffer
	err := parquet.Write(&file, []order{
		{1, &buyer{866550311766439021}, []item{{`a"`, nil, []int32{1, 2}}, {"b", new(1.125), nil}}, map[string]*int32{"a": nil}},
		{2, nil, nil, map[string]*int32{"b": new(int32(2))}},
	}, parquet.DataPageVersion(1))
	if err != nil {
		tb.Fatal(err)
	}
	return file.Bytes()
}

func TestOpen_parquetKeepsNestingAndNulls(t *testing.T) {
	t.Parallel()
	const items = `[{"sku":"a\"","discount":null,"sizes":[1,2]},{"sku":"b","discount":1.125,"sizes":[]}]`
	for _, tt := range []struct {
		options tabular.Options
		want    string
	}{
		{tabular.Options{}, "id|buyer.id|items|stock\n1 1|866550311766439021|" + items + `|{"a":null}` + "\n" + `2 2||[]|{"b":2}`},
		{
			tabular.Options{Columns: []string{"items.discount"}, Objects: []string{"buyer"}},
			"id|buyer|buyer.id|items|items.discount|stock\n" + `1 1|{"id":866550311766439021}|866550311766439021|` + items + `|[null,1.125]|{"a":null}` + "\n" + `2 2|||[]||{"b":2}`,
		},
		{
			tabular.Options{Rows: "items"},
			"sku|discount|sizes|_parent.id|_parent.buyer.id|_parent.stock.a\n" + `1 a"||[1,2]|1|866550311766439021|` + "\n2 b|1.125|[]|1|866550311766439021|",
		},
	} {
		if got := readAsText(writeNestedParquet(t), tt.options); got != tt.want {
			t.Errorf("with %+v:\n%s\nwant\n%s", tt.options, got, tt.want)
		}
	}
}

// rawParquet describes a file with one column v and one page, which need not be valid.
type rawParquet struct {
	column   format.SchemaElement
	codec    format.CompressionCodec
	encoding format.Encoding
	page     []byte
	unpacked int32 // The default is the length of page.
	rows     int32 // The default is 1.
}

func (p rawParquet) build(tb testing.TB) []byte {
	tb.Helper()
	encode := func(v any) []byte {
		data, err := thrift.Marshal(new(thrift.CompactProtocol), v)
		if err != nil {
			tb.Fatal(err)
		}
		return data
	}
	if p.rows = max(p.rows, 1); p.unpacked == 0 {
		p.unpacked = int32(len(p.page))
	}
	p.column.Name = "v"
	page := append(encode(&format.PageHeader{
		Type: format.DataPage, UncompressedPageSize: p.unpacked, CompressedPageSize: int32(len(p.page)),
		DataPageHeader: thrift.New(format.DataPageHeader{NumValues: p.rows, Encoding: p.encoding, DefinitionLevelEncoding: format.RLE, RepetitionLevelEncoding: format.RLE}),
	}), p.page...)
	chunk := format.ColumnChunk{MetaData: format.ColumnMetaData{
		Type: p.column.Type.V, PathInSchema: []string{"v"}, Codec: p.codec, NumValues: int64(p.rows), TotalCompressedSize: int64(len(page)), DataPageOffset: 4,
	}}
	return frameParquet(page, encode(&format.FileMetaData{
		Version: 1, NumRows: int64(p.rows), Schema: []format.SchemaElement{{Name: "root", NumChildren: thrift.New(int32(1))}, p.column},
		RowGroups: []format.RowGroup{{Columns: []format.ColumnChunk{chunk}, NumRows: int64(p.rows)}},
	}))
}

func frameParquet(pages, footer []byte) []byte {
	return slices.Concat([]byte("PAR1"), pages, footer, binary.LittleEndian.AppendUint32(nil, uint32(len(footer))), []byte("PAR1"))
}

func describeColumn(physical format.Type, length int32, logical format.LogicalTypeValue) format.SchemaElement {
	return format.SchemaElement{Type: thrift.New(physical), TypeLength: thrift.New(length), LogicalType: format.LogicalType{Value: logical}}
}

func encodeInt64(n int64) []byte { return binary.LittleEndian.AppendUint64(nil, uint64(n)) }

func TestOpen_parquetTypes(t *testing.T) {
	t.Parallel()
	const fixed = format.FixedLenByteArray
	interval, integer := describeColumn(fixed, 12, nil), describeColumn(format.Int64, 0, nil)
	interval.ConvertedType = thrift.New(deprecated.Interval)
	timeOfDay := &format.TimeType{Unit: format.TimeUnit{Value: &format.MicroSeconds{}}}
	// Spark adds the Julian epoch to the microseconds of the year 290000, which overflows.
	micros := int64(9089380393200000000)
	micros += 2440588 * 86400_000_000
	spark := slices.Concat(encodeInt64(micros%86400_000_000*1000), encodeInt64(micros / 86400_000_000)[:4])
	for want, file := range map[string]rawParquet{
		"1 08:30:00.000005":            {column: describeColumn(format.Int64, 0, timeOfDay), page: encodeInt64(30600_000_005)},
		"1 1.5\n2 -2\n4 +Inf":          {column: describeColumn(fixed, 2, &format.Float16Type{}), page: []byte("\x00\x3e\x00\xc0\x00\x7e\x00\x7c"), rows: 4},
		"1 00000009\n2 41424344":       {column: describeColumn(fixed, 4, nil), page: []byte("\x00\x00\x00\x09ABCD"), rows: 2},
		"1 P1M2DT3.004S":               {column: interval, page: []byte("\x01\x00\x00\x00\x02\x00\x00\x00\xbc\x0b\x00\x00")},
		"1 290000-12-30T23:00:00Z":     {column: describeColumn(format.Int96, 0, nil), page: spark},
		"1 8.66550311766439e+17":       {column: describeColumn(format.Double, 0, nil), page: encodeInt64(int64(math.Float64bits(866550311766439021)))},
		"1 7":                          {column: integer, codec: format.Lz4, unpacked: 8, page: append([]byte("\x00\x00\x00\x08\x00\x00\x00\x09\x80"), encodeInt64(7)...)},
		"codec LZO (3) is not support": {column: integer, codec: format.LZO, page: encodeInt64(7)},
		"column v is not supported":    {column: describeColumn(fixed, 3, &format.UUIDType{}), page: []byte("abc")},
	} {
		got := readAsText(file.build(t), tabular.Options{Columns: []string{"v"}})
		if got != "v\n"+want && (strings.HasPrefix(want, "1 ") || !strings.Contains(got, want)) {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
	}
}

// listParquetBombs returns small files that claim to need gigabytes of memory. Each key is text that the result of reading the file must contain.
func listParquetBombs(tb testing.TB) map[string][]byte {
	tb.Helper()
	integer, optional := describeColumn(format.Int64, 0, nil), describeColumn(format.Int64, 0, nil)
	optional.RepetitionType = thrift.New(format.Optional)
	list := describeColumn(format.Int64, 0, nil)
	list.RepetitionType = thrift.New(format.Repeated)
	huge := binary.AppendUvarint(nil, math.MaxInt32)
	levels := func(runs ...byte) []byte {
		return append(binary.LittleEndian.AppendUint32(nil, uint32(len(runs))), runs...)
	}
	longRun := binary.AppendUvarint(nil, math.MaxInt32<<1)
	deltas := slices.Concat(binary.AppendUvarint(nil, 1<<30), []byte{1}, huge, []byte{0, 0, 0})
	longList := slices.Concat(levels(slices.Concat([]byte{2, 0}, longRun, []byte{1})...), levels(append(longRun, 1)...), deltas)
	oneRow := rawParquet{column: list, encoding: format.DeltaBinaryPacked, page: longList, rows: 20_000_000}
	return map[string][]byte{
		"limit on Parquet pages":          rawParquet{column: integer, codec: format.Snappy, page: []byte{1}, unpacked: math.MaxInt32}.build(tb),
		"does not have its declared size": rawParquet{column: integer, codec: format.Snappy, page: append(huge, snappy.Encode(nil, []byte("x"))...), unpacked: 8}.build(tb),
		"corrupt: column v: lz4":          rawParquet{column: integer, codec: format.Lz4Raw, page: []byte{0xff, 0xff, 0xff}, unpacked: 8}.build(tb),
		"limit on the compression ratio":  rawParquet{column: optional, page: levels(append(longRun, 0)...), rows: math.MaxInt32}.build(tb),
		"limit on the size of a value":    oneRow.build(tb),
		"v\n1 7":                          rawParquet{column: optional, page: append(levels(append(longRun, 1)...), encodeInt64(7)...)}.build(tb),
		"v\n1 0":                          rawParquet{column: integer, encoding: format.DeltaBinaryPacked, page: deltas}.build(tb),
		"footer: unexpected end of data":  frameParquet(nil, slices.Concat([]byte{0x29, 0xfc}, huge, []byte{0})),
		"nested too deeply":               frameParquet(nil, bytes.Repeat([]byte{0xfc}, 1<<20)),
	}
}

func TestOpen_parquetBombs(t *testing.T) {
	t.Parallel()
	for want, file := range listParquetBombs(t) {
		if got := readAsText(file, tabular.Options{}); !strings.Contains(got, want) {
			t.Errorf("got %.300q, want %q", got, want)
		}
	}
}
