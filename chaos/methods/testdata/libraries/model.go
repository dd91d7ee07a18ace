// Package model keeps types of real libraries in the fields of receivers. Each method Step changes its value, and
// describes it with the library's own functions.
package model

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"github.com/DataDog/sketches-go/ddsketch"
	"github.com/Masterminds/semver/v3"
	"github.com/RoaringBitmap/roaring/v2"
	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/axiomhq/hyperloglog"
	"github.com/bits-and-blooms/bitset"
	"github.com/bits-and-blooms/bloom/v3"
	"github.com/cockroachdb/apd/v3"
	mapset "github.com/deckarep/golang-set/v2"
	"github.com/elliotchance/orderedmap/v2"
	"github.com/emirpasic/gods/lists/doublylinkedlist"
	"github.com/emirpasic/gods/maps/treemap"
	"github.com/google/btree"
	"github.com/google/uuid"
	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/holiman/uint256"
	"github.com/looplab/fsm"
	"github.com/oklog/ulid/v2"
	"github.com/paulmach/orb"
	"github.com/quagmt/udecimal"
	"github.com/shopspring/decimal"
	tidwall "github.com/tidwall/btree"
	"golang.org/x/text/currency"
	"golang.org/x/text/language"
	"gonum.org/v1/gonum/graph/simple"
	"gonum.org/v1/gonum/mat"
	"gonum.org/v1/gonum/spatial/kdtree"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func wire(m proto.Message) string {
	return fmt.Sprintf("%x", must(proto.MarshalOptions{Deterministic: true}.Marshal(m)))
}

type Roaring struct{ V *roaring.Bitmap }

func (r *Roaring) Step(i int) string {
	if i == 0 {
		r.V = roaring.New()
	}
	r.V.Add(uint32(i))
	r.V.AddRange(uint64(i+1)<<16, uint64(i+1)<<16+9000)
	for n := range uint32(5000) {
		r.V.Add(1<<24 + 7*n + uint32(i))
	}
	return fmt.Sprint(r.V.GetCardinality(), r.V.Rank(1<<24+100), r.V.Maximum())
}

type Roaring64 struct{ V roaring64.Bitmap }

func (r *Roaring64) Step(i int) string {
	r.V.Add(uint64(i) << 40)
	return r.V.String()
}

type Sketch struct{ V *ddsketch.DDSketch }

func (s *Sketch) Step(i int) string {
	if i == 0 {
		s.V = must(ddsketch.NewDefaultDDSketch(0.01))
	}
	err := s.V.Add(float64(10 + i*i*i))
	return fmt.Sprint(err, s.V.GetCount(), must(s.V.GetValueAtQuantile(0.6)))
}

type HyperLogLog struct{ V *hyperloglog.Sketch }

func (h *HyperLogLog) Step(i int) string {
	if i == 0 {
		h.V = hyperloglog.New()
	}
	for n := range 10 + 4000*i {
		h.V.Insert([]byte(strconv.Itoa(4*n + i)))
	}
	return fmt.Sprint(h.V.Estimate())
}

type BitSet struct{ V bitset.BitSet }

func (b *BitSet) Step(i int) string { return b.V.Set(uint(100 * i)).String() }

type Bloom struct{ V *bloom.BloomFilter }

func (b *Bloom) Step(i int) string {
	if i == 0 {
		b.V = bloom.NewWithEstimates(100, 0.01)
	}
	b.V.AddString(strconv.Itoa(i))
	return fmt.Sprint(b.V.TestString("0"), b.V.TestString("2"), b.V.ApproximatedSize())
}

type Decimal struct{ V decimal.Decimal }

func (d *Decimal) Step(i int) string {
	d.V = d.V.Add(decimal.New(1999, int32(-i)))
	return d.V.String()
}

type UDecimal struct{ V udecimal.Decimal }

func (d *UDecimal) Step(i int) string {
	d.V = d.V.Add(udecimal.MustFromInt64(1999, uint8(i)))
	return d.V.String()
}

type Uint256 struct{ V uint256.Int }

func (u *Uint256) Step(i int) string { return u.V.Lsh(u.V.AddUint64(&u.V, uint64(i+1)), 50).Dec() }

type UUID struct{ V map[uuid.UUID]int }

func (u *UUID) Step(i int) string {
	if i == 0 {
		u.V = map[uuid.UUID]int{}
	}
	u.V[uuid.NewSHA1(uuid.NameSpaceURL, []byte{byte(i % 2)})]++
	return fmt.Sprint(u.V)
}

type ULID struct{ V []ulid.ULID }

func (u *ULID) Step(i int) string {
	u.V = append(u.V, ulid.MustNew(uint64(i+1), nil))
	return fmt.Sprint(u.V)
}

type Version struct{ V semver.Version }

func (v *Version) Step(int) string {
	v.V = v.V.IncMinor()
	return v.V.String()
}

type Constraints struct{ V []*semver.Constraints }

func (c *Constraints) Step(i int) string {
	c.V = append(c.V, must(semver.NewConstraint(fmt.Sprintf("^1.%d || >=3.0.0-0", i))))
	return fmt.Sprint(c.V, c.V[0].Check(semver.New(uint64(i), 2, 0, "", "")))
}

// BigInt marks a negative number with a pointer to a package-level variable.
type BigInt struct{ V apd.BigInt }

func (b *BigInt) Step(int) string { return b.V.Sub(&b.V, apd.NewBigInt(500)).String() }

var doorEvents = fsm.Events{{Name: "push", Src: []string{"shut"}, Dst: "open"}, {Name: "push", Src: []string{"open"}, Dst: "shut"}}

type Machine struct{ V *fsm.FSM }

func (m *Machine) Step(i int) string {
	if i == 0 {
		m.V = fsm.NewFSM("shut", doorEvents, nil)
	}
	return fmt.Sprint(m.V.Event(context.Background(), "push"), m.V.Current())
}

type Set struct{ V mapset.Set[string] }

func (s *Set) Step(i int) string {
	if i == 0 {
		s.V = mapset.NewSet[string]()
	}
	return fmt.Sprint(s.V.Add(strconv.Itoa(i%3)), mapset.Sorted(s.V))
}

type OrderedMap struct {
	V *orderedmap.OrderedMap[string, int]
}

func (m *OrderedMap) Step(i int) string {
	if i == 0 {
		m.V = orderedmap.NewOrderedMap[string, int]()
	}
	m.V.Set(strconv.Itoa(9-i), i)
	m.V.Delete(strconv.Itoa(11 - i))
	return fmt.Sprint(m.V.Keys())
}

type LinkedList struct{ V doublylinkedlist.List }

func (l *LinkedList) Step(i int) string {
	l.V.Prepend(i, orb.Point{1, float64(i)})
	return fmt.Sprintf("%#v", l.V.Values())
}

// Snapshot tells the nodes of two trees apart by a counter of its process.
type Snapshot struct{ V, Before *tidwall.Map[int, int] }

func (s *Snapshot) Step(i int) string {
	if i == 0 {
		s.V = new(tidwall.Map[int, int])
	}
	s.Before = s.V.Copy()
	s.V.Set(0, i)
	return fmt.Sprint(s.V.Values(), s.Before.Values())
}

type Geometry struct{ V orb.Collection }

func (g *Geometry) Step(i int) string {
	g.V = append(g.V, orb.Point{float64(i), 2}, orb.Polygon{{{0, 0}, {1, float64(-i)}, {0, 0}}})
	return fmt.Sprintf("%v %#v", g.V.Bound(), g.V)
}

type Language struct{ V []language.Tag }

func (l *Language) Step(i int) string {
	l.V = append(l.V, language.MustParse([]string{"de", "en-GB", "sr-Latn-RS-u-co-phonebk"}[i%3]))
	return fmt.Sprint(l.V, l.V[0] == language.German)
}

type Currency struct{ V []currency.Amount }

func (c *Currency) Step(i int) string {
	c.V = append(c.V, currency.EUR.Amount(i))
	return fmt.Sprint(c.V, c.V[0].Currency() == currency.EUR)
}

type Graph struct{ V *simple.UndirectedGraph }

func (g *Graph) Step(i int) string {
	if i == 0 {
		g.V = simple.NewUndirectedGraph()
	}
	g.V.SetEdge(simple.Edge{F: simple.Node(100), T: simple.Node(i)})
	return fmt.Sprintf("%d %#v", g.V.From(100).Len(), g.V.Edge(100, 0))
}

type KDTree struct{ V *kdtree.Tree }

func (t *KDTree) Step(i int) string {
	if i == 0 {
		t.V = kdtree.New(kdtree.Points{{9, 9}}, false)
	}
	t.V.Insert(kdtree.Point{float64(i), 1}, false)
	nearest, distance := t.V.Nearest(kdtree.Point{1.2, 0})
	return fmt.Sprint(t.V.Len(), nearest, distance)
}

type Matrix struct{ V mat.Matrix }

func (m *Matrix) Step(i int) string {
	if i == 0 {
		m.V = mat.NewDense(2, 2, []float64{1, 2, 3, 4})
	}
	var product mat.Dense
	product.Mul(m.V, m.V)
	m.V = product.T()
	return fmt.Sprint(mat.Formatted(m.V))
}

type Timestamp struct{ V []*timestamppb.Timestamp }

func (t *Timestamp) Step(i int) string {
	t.V = append(t.V, &timestamppb.Timestamp{Seconds: int64(i + 1)})
	return fmt.Sprint(len(t.V), wire(t.V[0]), t.V[i].AsTime())
}

// OneOf has a message with a oneof and a map.
type OneOf struct{ V *structpb.Struct }

func (o *OneOf) Step(i int) string {
	o.V = &structpb.Struct{Fields: map[string]*structpb.Value{
		"before": structpb.NewStructValue(o.V),
		"now":    must(structpb.NewValue([]any{i, "x", nil})),
	}}
	return wire(o.V)
}

// Extensible has a message with a range of extensions.
type Extensible struct{ V descriptorpb.FieldOptions }

func (e *Extensible) Step(i int) string {
	e.V.Targets = append(e.V.Targets, descriptorpb.FieldOptions_OptionTargetType(i))
	return wire(&e.V)
}

type BTree struct{ V *btree.BTreeG[int] }

func (t *BTree) Step(i int) string {
	if i == 0 {
		t.V = btree.NewOrderedG[int](2)
	}
	t.V.ReplaceOrInsert(i)
	return fmt.Sprint(t.V.Len())
}

// tree follows the advice that farm gives for BTree.
type tree struct {
	items *btree.BTreeG[int] `farm:"binary"`
}

func (t *tree) list() (list []int) {
	t.items.Ascend(func(n int) bool {
		list = append(list, n)
		return true
	})
	return list
}

func (t *tree) MarshalBinary() ([]byte, error) { return json.Marshal(t.list()) }

func (t *tree) UnmarshalBinary(b []byte) error {
	var list []int
	err := json.Unmarshal(b, &list)
	t.items = btree.NewOrderedG[int](2)
	for n := range slices.Values(list) {
		t.items.ReplaceOrInsert(n)
	}
	return err
}

type WrappedBTree struct{ V tree }

func (t *WrappedBTree) Step(i int) string {
	if i == 0 {
		t.V.items = btree.NewOrderedG[int](2)
	}
	t.V.items.ReplaceOrInsert(-i)
	return fmt.Sprint(t.V.list())
}

type TreeMap struct{ V *treemap.Map }

func (m *TreeMap) Step(i int) string {
	if i == 0 {
		m.V = treemap.NewWithIntComparator()
	}
	m.V.Put(i, i)
	return m.V.String()
}

type LRU struct{ V *lru.Cache[int, int] }

func (c *LRU) Step(i int) string {
	if i == 0 {
		c.V = must(lru.New[int, int](2))
	}
	c.V.Add(i, i)
	return fmt.Sprint(c.V.Keys())
}
