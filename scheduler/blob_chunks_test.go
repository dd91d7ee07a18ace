package scheduler

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/testutil/tier"
)

// bulk creates large values that need little memory, because they consist of the same chunk
// many times.
type bulk struct {
	state *State
	t     *testing.T
	hash  chunk.Hash
	tasks int
}

func newBulk(t *testing.T) *bulk {
	b := &bulk{state: mustLoad(plainRecords{}), t: t}
	b.state.Advance(second)
	b.state.Step(&WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
	p := make([]byte, chunk.MaxBytes)
	b.hash = chunk.HashOf(p)
	if r := b.state.Step(&Upload{Hash: b.hash, Bytes: p}); r.Code != OK {
		t.Fatal(r)
	}
	b.complete("first", Delta{Put: []Item{{Key: "x", Manifest: b.manifest(1)}}}) // keeps the chunk
	return b
}

func (b *bulk) manifest(parts int) *chunk.Manifest {
	return &chunk.Manifest{Size: uint64(parts) * chunk.MaxBytes, Chunks: slices.Repeat([]chunk.Hash{b.hash}, parts)}
}

// complete runs a task that reports a change, and returns the task.
func (b *bulk) complete(ns string, c Delta) *TaskRecord {
	b.t.Helper()
	b.tasks++
	id := fmt.Sprint("t", b.tasks)
	b.state.Step(&Submit{ID: id, Namespace: ns, Kind: Run})
	x, n := b.state.Task(id), b.state.Namespace(ns)
	cmd := &Complete{Task: id, Attempt: 1, Worker: "w", Incarnation: 1, Epoch: x.Epoch, BaseVersion: n.Version, Status: Success, Delta: c}
	again, err := DecodeCommand(wire.NewReader(cmd.AppendTo(nil)))
	if err != nil {
		b.t.Fatal(err)
	}
	if r := b.state.Step(again); r.Code != OK {
		b.t.Fatal(r)
	}
	b.state.Effects()
	return b.state.Task(id)
}

// patch submits a change as a patch.
func (b *bulk) patch(ns string, c Delta) (Result, *TaskRecord) {
	b.tasks++
	id := fmt.Sprint("t", b.tasks)
	r := b.state.Step(&Submit{ID: id, Namespace: ns, Kind: PatchChunks, Body: c.Encode()})
	return r, b.state.Task(id)
}

func cause(x *TaskRecord) string { return strings.Join(x.Causes, " ") }

const partsOf = earlyValueBytes / chunk.MaxBytes

// TestLargeValueLimits checks the exact limits of a value, of a task's change, of an import and
// of a namespace.
func TestLargeValueLimits(t *testing.T) {
	b := newBulk(t)
	// With their keys, two values of half the limit exceed it.
	if x := b.complete("a", Delta{Put: []Item{{Key: "k", Manifest: b.manifest(partsOf - 1)}, {Key: "l", Value: make([]byte, chunk.MaxBytes-2)}}}); x.State != Succeeded {
		t.Errorf("as much as a task may put: %q", x.Causes)
	}
	if x := b.complete("a", Delta{Put: []Item{{Key: "k", Manifest: b.manifest(partsOf - 1)}, {Key: "l", Value: make([]byte, chunk.MaxBytes-1)}}}); x.State != Failed || !strings.Contains(cause(x), fmt.Sprintf("has %d bytes, the limit is %d", earlyValueBytes+1, earlyValueBytes)) {
		t.Errorf("a byte more than a task may put: %s %q", x.State, x.Causes)
	}
	if r, x := b.patch("b", Delta{Put: []Item{{Key: "k", Manifest: b.manifest(partsOf)}}}); r.Code != OK || x.State != Succeeded {
		t.Errorf("the largest value: %v", r)
	}
	over := b.manifest(partsOf)
	over.Size++
	if r, _ := b.patch("b", Delta{Put: []Item{{Key: "k", Manifest: over}}}); r.Code != Limit || !strings.Contains(r.Detail, fmt.Sprint(earlyValueBytes)) {
		t.Errorf("a larger value: %v", r)
	}
	four := Delta{}
	for _, k := range []string{"k", "l", "m"} {
		four.Put = append(four.Put, Item{Key: k, Manifest: b.manifest(partsOf)})
	}
	four.Put = append(four.Put, Item{Key: "n", Manifest: b.manifest(partsOf - 1)}, Item{Key: "o", Value: make([]byte, chunk.MaxBytes-5)})
	if r, x := b.patch("c", four); r.Code != OK || x.State != Succeeded || b.state.Namespace("c").Bytes != MaxNamespaceBytes {
		t.Fatalf("a full namespace: %v %q", r, x.Causes)
	}
	if x := b.complete("c", Delta{Put: []Item{{Key: "p"}}}); x.State != Failed || !strings.Contains(cause(x), fmt.Sprintf("would hold %d, the limit is %d", MaxNamespaceBytes+1, MaxNamespaceBytes)) {
		t.Errorf("more in a full namespace: %s %q", x.State, x.Causes)
	}
	if x := b.complete("c", Delta{Put: []Item{{Key: "l", Manifest: b.manifest(partsOf - 1)}}}); x.State != Succeeded {
		t.Errorf("less in the place of more in a full namespace: %q", x.Causes)
	}
	four.Put[4].Value = append(four.Put[4].Value, 1)
	if r, _ := b.patch("d", four); r.Code != Limit || !strings.Contains(r.Detail, fmt.Sprint(MaxImportBytes)) {
		t.Errorf("a larger import: %v", r)
	}
	if err := recountBulk(b); err != nil {
		t.Error(err)
	}
}

// recountBulk compares the number of references to the chunk with all records that refer to it.
func recountBulk(b *bulk) error {
	refs := uint64(0)
	add := func(it Item) {
		if it.Manifest != nil {
			refs += uint64(len(it.Manifest.Chunks))
		}
	}
	for name := range b.state.namespaces.byName {
		b.state.StoredItems(name, 0, func(it Item, _ uint64) { add(it) })
	}
	b.state.rec.Scan("u/", "", func(_ string, rec []byte) bool {
		for _, it := range mustUndo(rec).previous {
			add(it)
		}
		return true
	})
	if c, _ := b.state.blobs.chunks.count(b.hash); c.refs != refs {
		return fmt.Errorf("%d references, counted %d", refs, c.refs)
	}
	return nil
}

// TestMalformedManifests checks manifests that do not fit the stored chunks.
func TestMalformedManifests(t *testing.T) {
	b := newBulk(t)
	short := b.manifest(2)
	short.Size--
	for want, c := range map[string]Delta{
		"have 1048576 bytes, not 1048575": {Put: []Item{{Key: "k", Manifest: short}}},
		"has no parts":                    {Put: []Item{{Key: "k", Manifest: &chunk.Manifest{}}}},
		"not in order":                    {Put: []Item{{Key: "k", Manifest: b.manifest(1)}, {Key: "k", Value: []byte("v")}}},
		"not in parts":                    {Put: []Item{{Key: "k", Manifest: &chunk.Manifest{Size: 1, Chunks: make([]chunk.Hash, MaxChangeBytes/chunk.HashBytes)}}}},
	} {
		if x := b.complete("a", c); x.State != Failed || !strings.Contains(cause(x), want) {
			t.Errorf("%s: %s %q", want, x.State, x.Causes)
		}
		if r, _ := b.patch("a", c); r.Code != Limit && (r.Code != Invalid || !strings.Contains(r.Detail, want)) {
			t.Errorf("%s: %v", want, r)
		}
	}
	// The kind of a patch must fit its body.
	x := Delta{Put: []Item{{Key: "k", Manifest: b.manifest(1)}}}
	b.state.Step(&Submit{ID: "p", Namespace: "a", Kind: Patch, Body: x.Encode()})
	if p := b.state.Task("p"); p.State != Failed {
		t.Errorf("a plain patch with parts %s", p.State)
	}
	if r, _ := b.patch("a", Delta{Require: []Item{{Key: "k", Value: []byte("other")}}, Put: x.Put}); r.Code != OK {
		t.Error(r)
	}
	b.complete("b", x)
	if b.state.namespaces.hasPrefix(&Item{Manifest: b.manifest(2)}, make([]byte, 10)) != true || b.state.namespaces.hasPrefix(&Item{Manifest: b.manifest(2)}, []byte{1}) {
		t.Error("how a value in parts begins")
	}
}

// TestUploadLimits checks the limits of chunks without references, in total and for one
// uploader.
func TestUploadLimits(t *testing.T) {
	s := mustLoad(plainRecords{})
	n := uint64(0)
	send := func(owner string, size int) Result {
		n++
		b := binary.LittleEndian.AppendUint64(nil, n)
		b = append(b, make([]byte, size-len(b))...)
		return s.Step(&Upload{Owner: owner, Hash: chunk.HashOf(b), Bytes: b})
	}
	refused := func(r Result, what string) {
		t.Helper()
		tooLarge := what == fmt.Sprint(chunk.MaxBytes) // the only limit for which no wait helps
		if r.Code != Limit || !strings.Contains(r.Detail, what) || r.Full == tooLarge {
			t.Errorf("%v, want a limit that says %s", r, what)
		}
	}
	if r := s.Step(&Upload{Owner: "a/b", Bytes: []byte("x")}); r.Code != Invalid {
		t.Errorf("a bad owner: %v", r)
	}
	if r := s.Step(&Upload{}); r.Code != Invalid {
		t.Errorf("an empty part: %v", r)
	}
	refused(send("w", chunk.MaxBytes+1), fmt.Sprint(chunk.MaxBytes))
	if r := send("w", chunk.MaxBytes); r.Code != OK {
		t.Errorf("the largest part: %v", r)
	}
	// Pretend that the worker has uploaded more.
	s.blobs.chunks.uploaders["w"] += MaxUploaderBytes - chunk.MaxBytes - 100
	if r := send("w", 100); r.Code != OK {
		t.Errorf("as much as one may send: %v", r)
	}
	refused(send("w", 8), fmt.Sprint(MaxUploaderBytes))
	s.blobs.chunks.leasedBytes = MaxUploadBytes - 100
	if r := send("v", 100); r.Code != OK {
		t.Errorf("as much as all may send: %v", r)
	}
	refused(send("u", 8), fmt.Sprint(uint64(MaxUploadBytes)))
	if !tier.IsNightly {
		return
	}
	s = mustLoad(plainRecords{})
	for range MaxUploads {
		send("", 8)
	}
	refused(send("", 8), fmt.Sprint(MaxUploads))
	s.Advance(UploadLease)
	if k, size := s.Uploads(); k != 0 || size != 0 || len(s.blobs.chunks.uploaders) != 0 || len(s.settled()) != 1 {
		t.Errorf("when their time is over, %d of %d bytes are left", k, size)
	}
	if r := send("", 8); r.Code != OK || s.NextDeadline() != 2*UploadLease {
		t.Errorf("afterwards: %v, next deadline %d", r, s.NextDeadline())
	}
}

// TestNeededChunks checks that a client must send a chunk that does not exist or may soon
// expire.
func TestNeededChunks(t *testing.T) {
	b := newBulk(t)
	p := []byte("part")
	h := chunk.HashOf(p)
	if b.state.Needed(b.hash) || !b.state.Needed(h) {
		t.Error("what is there is needed, or what is not is not")
	}
	b.state.Step(&Upload{Hash: h, Bytes: p})
	if b.state.Needed(h) {
		t.Error("needed again at once")
	}
	b.state.Advance(b.state.Clock + UploadLease/2 + 1)
	if !b.state.Needed(h) {
		t.Error("not needed although half its time is over")
	}
	b.state.Step(&Upload{Owner: "w", Hash: h, Bytes: p})
	if b.state.Needed(h) || b.state.Part(h) == nil || !bytes.Equal(b.state.Part(h), p) {
		t.Error("needed after it was sent again")
	}
}

// TestHistoryInChunks checks that the history of a namespace keeps the newest of the previous
// values in chunks. Versions whose values were removed cannot be restored.
func TestHistoryInChunks(t *testing.T) {
	b := newBulk(t)
	third := func() Delta { return Delta{Put: []Item{{Key: "k", Manifest: b.manifest(partsOf / 3)}}} }
	restorable := func(want ...bool) {
		t.Helper()
		var is []bool
		for _, v := range b.state.History("a") {
			is = append(is, v.Restorable)
		}
		if !slices.Equal(is, want) {
			t.Errorf("restorable: %v, want %v", is, want)
		}
		if err := recountBulk(b); err != nil {
			t.Error(err)
		}
	}
	b.complete("a", third()) // there is nothing before it
	for range 3 {
		b.complete("a", third())
	}
	restorable(true, true, true, true)
	b.complete("a", third())
	restorable(true, true, true, true, false)
	b.complete("a", Delta{Put: []Item{{Key: "k", Manifest: b.manifest(partsOf - 1)}}})
	restorable(true, true, true, true, false, false)
	b.complete("a", Delta{Put: []Item{{Key: "k", Value: []byte("small")}}})
	restorable(true, true, false, false, false, false, false)
	b.state.Step(&Submit{ID: "r", Namespace: "a", Kind: Restore, Body: RestoreBody(6)})
	if it, _, _ := b.state.Stored("a", "k"); it.Manifest == nil || it.size() != earlyValueBytes-chunk.MaxBytes {
		t.Errorf("restored to %d bytes, %q", it.size(), b.state.Task("r").Causes)
	}
	restorable(true, true, true, false, false, false, false, false)
	for i := range 2 * HistoryVersions {
		b.complete("a", Delta{Put: []Item{{Key: "k", Value: []byte{byte(i)}}}})
	}
	if err := recountBulk(b); err != nil {
		t.Error(err)
	}
	if c, _ := b.state.blobs.chunks.count(b.hash); c.refs != 1 {
		t.Errorf("%d references are left of a past that is over", c.refs)
	}
}

// TestForkInChunks checks that a fork does not copy chunks, and that they do not count for its
// limit.
func TestForkInChunks(t *testing.T) {
	b := newBulk(t)
	b.patch("a", Delta{Put: []Item{{Key: "k", Manifest: b.manifest(partsOf)}, {Key: "l", Value: []byte("v")}}})
	before := len(b.state.settled())
	b.state.Step(&Submit{ID: "f", Namespace: "b", Kind: Fork, Body: ForkBody("a")})
	if x := b.state.Task("f"); x.State != Succeeded || b.state.Namespace("b").Bytes != b.state.Namespace("a").Bytes {
		t.Fatalf("%s %q", x.State, x.Causes)
	}
	size := 0
	for k, rec := range b.state.settled() {
		if strings.HasPrefix(k, "i/b/") {
			size += len(rec)
		}
	}
	if grown := len(b.state.settled()) - before; grown > 7 || size > 2*partsOf*chunk.HashBytes {
		t.Errorf("the fork made %d records, its items have %d bytes", grown, size)
	}
	if err := recountBulk(b); err != nil {
		t.Error(err)
	}
}

// checkParts checks that a chunk exists exactly while it has a reference or a lease, and that
// the numbers of references are correct.
func checkParts(s *State) error {
	refs := map[chunk.Hash]uint64{}
	add := func(m *chunk.Manifest) {
		if m != nil {
			for _, h := range m.Chunks {
				refs[h]++
			}
		}
	}
	for name := range s.namespaces.byName {
		s.StoredItems(name, 0, func(it Item, _ uint64) { add(it.Manifest) })
	}
	s.rec.Scan("u/", "", func(_ string, rec []byte) bool {
		for _, it := range mustUndo(rec).previous {
			add(it.Manifest)
		}
		return true
	})
	s.rec.Scan(shownPrefix, "", func(key string, rec []byte) bool {
		add(shownItem(key, rec).Manifest)
		return true
	})
	for _, t := range s.tasks.byID {
		if t.Kind == PatchChunks {
			eachManifest(t.Body, add)
		}
	}
	files := s.liveHolds()
	s.rec.Scan("t/", "", func(_ string, rec []byte) bool {
		t := mustTask(rec)
		add(t.LargeResult)
		files.addTask(t)
		return true
	})
	for _, h := range files {
		add(h.manifest)
	}
	for _, x := range s.blobs.files.spares {
		add(&x.manifest)
	}
	there, stored, size := 0, 0, uint64(0)
	owners := map[string]uint64{}
	for _, p := range partPool {
		c, ok := s.blobs.chunks.count(p.Hash)
		l := s.blobs.chunks.leases[p.Hash]
		wanted := refs[p.Hash] > 0 || l != nil
		if ok != wanted || c.refs != refs[p.Hash] || (s.Part(p.Hash) != nil) != wanted || s.rec.Get(leaseKey(p.Hash)) != nil != (l != nil) {
			return fmt.Errorf("part %q: %d references, counted %d, there %v, leased %v", p.Bytes, refs[p.Hash], c.refs, ok, l != nil)
		}
		if ok {
			there++
			if c.size != uint64(len(p.Bytes)) || !bytes.Equal(s.Part(p.Hash), p.Bytes) {
				return fmt.Errorf("part %q is %q of %d bytes", p.Bytes, s.Part(p.Hash), c.size)
			}
		}
		if l != nil {
			if c.refs > 0 || l.until <= s.Clock {
				return fmt.Errorf("part %q has %d references and a lease until %d at %d", p.Bytes, c.refs, l.until, s.Clock)
			}
			size += l.size
			owners[l.owner] += l.size
		}
	}
	s.rec.Scan("p/", "", func(string, []byte) bool { stored++; return true })
	s.rec.Scan("c/", "", func(string, []byte) bool { stored++; return true })
	if n, bytes := s.Uploads(); stored != 2*there || n != len(s.blobs.chunks.leasesByEnd) || bytes != size || !maps.Equal(owners, s.blobs.chunks.uploaders) {
		return fmt.Errorf("%d records of %d parts; %d leases of %d bytes, counted %d %v of %d", stored, there, len(s.blobs.chunks.leasesByEnd), size, n, s.blobs.chunks.uploaders, bytes)
	}
	return nil
}

func TestUploadWithoutBytesExtendsTheLease(t *testing.T) {
	for level, renews := range map[uint64]bool{StatedKinds - 1: false, StatedKinds: true} {
		s := mustLoad(plainRecords{})
		s.Step(&RaiseLevel{level})
		u, unknown := uploadOf("chunk"), chunk.Hash{1}
		s.Step(u)
		s.Advance(UploadLease - 1)
		if r := s.Step(&Upload{Hash: u.Hash}); (r.Code == OK) != renews || s.Renewable(u.Hash) != renews {
			t.Errorf("level %d: %v", level, r)
		}
		if r := s.Step(&Upload{Hash: unknown}); r.Code == OK || s.Renewable(unknown) || !s.Needed(unknown) {
			t.Errorf("level %d, an unknown chunk: %v", level, r)
		}
		s = mustLoad(s.settled())
		s.Advance(2*UploadLease - 2)
		if (s.Part(u.Hash) != nil) != renews {
			t.Errorf("level %d: the chunk is %q", level, s.Part(u.Hash))
		}
		s.Advance(2 * UploadLease)
		if s.Part(u.Hash) != nil {
			t.Errorf("level %d: the chunk has outlived its lease", level)
		}
	}
}
