package scheduler

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/testutil/tier"
	"farm/internal/work/names"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/record"
	"farm/scheduler/since"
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
	b.state.Advance(record.Second)
	b.state.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
	p := make([]byte, chunk.MaxBytes)
	b.hash = chunk.HashOf(p)
	if r := b.state.Step(&record.Upload{Hash: b.hash, Bytes: p}); r.Code != record.OK {
		t.Fatal(r)
	}
	b.complete("first", record.Delta{Put: []record.Item{{Key: "x", Manifest: b.manifest(1)}}}) // keeps the chunk
	return b
}

func (b *bulk) manifest(parts int) *chunk.Manifest {
	return &chunk.Manifest{Size: uint64(parts) * chunk.MaxBytes, Chunks: slices.Repeat([]chunk.Hash{b.hash}, parts)}
}

// complete runs a task that reports a change, and returns the task.
func (b *bulk) complete(ns string, c record.Delta) *record.Task {
	b.t.Helper()
	b.tasks++
	id := fmt.Sprint("t", b.tasks)
	b.state.Step(&record.Submit{ID: id, Namespace: ns, Kind: record.Run})
	x, n := b.state.Task(id), b.state.Namespace(ns)
	cmd := &record.Complete{Task: id, Attempt: 1, Worker: "w", Incarnation: 1, Epoch: x.Epoch, BaseVersion: n.Version, Status: record.Success, Delta: c}
	again, err := record.DecodeCommand(wire.NewReader(cmd.AppendTo(nil)))
	if err != nil {
		b.t.Fatal(err)
	}
	if r := b.state.Step(again); r.Code != record.OK {
		b.t.Fatal(r)
	}
	b.state.Effects()
	return b.state.Task(id)
}

// patch submits a change as a patch.
func (b *bulk) patch(ns string, c record.Delta) (record.Result, *record.Task) {
	b.tasks++
	id := fmt.Sprint("t", b.tasks)
	r := b.state.Step(&record.Submit{ID: id, Namespace: ns, Kind: record.PatchChunks, Body: c.Encode()})
	return r, b.state.Task(id)
}

func cause(x *record.Task) string { return strings.Join(x.Causes, " ") }

const partsOf = record.EarlyValueBytes / chunk.MaxBytes

// TestLargeValueLimits checks the exact limits of a value, of a task's change, of an import and
// of a namespace.
func TestLargeValueLimits(t *testing.T) {
	b := newBulk(t)
	// With their keys, two values of half the limit exceed it.
	if x := b.complete("a", record.Delta{Put: []record.Item{{Key: "k", Manifest: b.manifest(partsOf - 1)}, {Key: "l", Value: make([]byte, chunk.MaxBytes-2)}}}); x.State != record.Succeeded {
		t.Errorf("as much as a task may put: %q", x.Causes)
	}
	if x := b.complete("a", record.Delta{Put: []record.Item{{Key: "k", Manifest: b.manifest(partsOf - 1)}, {Key: "l", Value: make([]byte, chunk.MaxBytes-1)}}}); x.State != record.Failed || !strings.Contains(cause(x), fmt.Sprintf("has %d bytes, the limit is %d", record.EarlyValueBytes+1, record.EarlyValueBytes)) {
		t.Errorf("a byte more than a task may put: %s %q", x.State, x.Causes)
	}
	if r, x := b.patch("b", record.Delta{Put: []record.Item{{Key: "k", Manifest: b.manifest(partsOf)}}}); r.Code != record.OK || x.State != record.Succeeded {
		t.Errorf("the largest value: %v", r)
	}
	over := b.manifest(partsOf)
	over.Size++
	if r, _ := b.patch("b", record.Delta{Put: []record.Item{{Key: "k", Manifest: over}}}); r.Code != record.Limit || !strings.Contains(r.Detail, fmt.Sprint(record.EarlyValueBytes)) {
		t.Errorf("a larger value: %v", r)
	}
	four := record.Delta{}
	for _, k := range []string{"k", "l", "m"} {
		four.Put = append(four.Put, record.Item{Key: k, Manifest: b.manifest(partsOf)})
	}
	four.Put = append(four.Put, record.Item{Key: "n", Manifest: b.manifest(partsOf - 1)}, record.Item{Key: "o", Value: make([]byte, chunk.MaxBytes-5)})
	if r, x := b.patch("c", four); r.Code != record.OK || x.State != record.Succeeded || b.state.Namespace("c").Bytes != record.MaxNamespaceBytes {
		t.Fatalf("a full namespace: %v %q", r, x.Causes)
	}
	if x := b.complete("c", record.Delta{Put: []record.Item{{Key: "p"}}}); x.State != record.Failed || !strings.Contains(cause(x), fmt.Sprintf("would hold %d, the limit is %d", record.MaxNamespaceBytes+1, record.MaxNamespaceBytes)) {
		t.Errorf("more in a full namespace: %s %q", x.State, x.Causes)
	}
	if x := b.complete("c", record.Delta{Put: []record.Item{{Key: "l", Manifest: b.manifest(partsOf - 1)}}}); x.State != record.Succeeded {
		t.Errorf("less in the place of more in a full namespace: %q", x.Causes)
	}
	four.Put[4].Value = append(four.Put[4].Value, 1)
	if r, _ := b.patch("d", four); r.Code != record.Limit || !strings.Contains(r.Detail, fmt.Sprint(record.MaxImportBytes)) {
		t.Errorf("a larger import: %v", r)
	}
	if err := recountBulk(b); err != nil {
		t.Error(err)
	}
}

// recountBulk compares the number of references to the chunk with all records that refer to it.
func recountBulk(b *bulk) error {
	refs := uint64(0)
	add := func(it record.Item) {
		if it.Manifest != nil {
			refs += uint64(len(it.Manifest.Chunks))
		}
	}
	for name := range b.state.namespaces.TableForTests() {
		b.state.StoredItems(name, 0, func(it record.Item, _ uint64) { add(it) })
	}
	b.state.rec.Scan("u/", "", func(_ string, rec []byte) bool {
		for _, it := range namespaces.MustDecodeUndo(rec).Previous {
			add(it)
		}
		return true
	})
	if c, _ := b.state.blobs.Chunks.Count(b.hash); c.Refs != refs {
		return fmt.Errorf("%d references, counted %d", refs, c.Refs)
	}
	return nil
}

// TestMalformedManifests checks manifests that do not fit the stored chunks.
func TestMalformedManifests(t *testing.T) {
	b := newBulk(t)
	short := b.manifest(2)
	short.Size--
	for want, c := range map[string]record.Delta{
		"have 1048576 bytes, not 1048575": {Put: []record.Item{{Key: "k", Manifest: short}}},
		"has no parts":                    {Put: []record.Item{{Key: "k", Manifest: &chunk.Manifest{}}}},
		"not in order":                    {Put: []record.Item{{Key: "k", Manifest: b.manifest(1)}, {Key: "k", Value: []byte("v")}}},
		"not in parts":                    {Put: []record.Item{{Key: "k", Manifest: &chunk.Manifest{Size: 1, Chunks: make([]chunk.Hash, record.MaxChangeBytes/chunk.HashBytes)}}}},
	} {
		if x := b.complete("a", c); x.State != record.Failed || !strings.Contains(cause(x), want) {
			t.Errorf("%s: %s %q", want, x.State, x.Causes)
		}
		if r, _ := b.patch("a", c); r.Code != record.Limit && (r.Code != record.Invalid || !strings.Contains(r.Detail, want)) {
			t.Errorf("%s: %v", want, r)
		}
	}
	// The kind of a patch must fit its body.
	x := record.Delta{Put: []record.Item{{Key: "k", Manifest: b.manifest(1)}}}
	b.state.Step(&record.Submit{ID: "p", Namespace: "a", Kind: record.Patch, Body: x.Encode()})
	if p := b.state.Task("p"); p.State != record.Failed {
		t.Errorf("a plain patch with parts %s", p.State)
	}
	if r, _ := b.patch("a", record.Delta{Require: []record.Item{{Key: "k", Value: []byte("other")}}, Put: x.Put}); r.Code != record.OK {
		t.Error(r)
	}
	b.complete("b", x)
	if b.state.namespaces.HasPrefix(&record.Item{Manifest: b.manifest(2)}, make([]byte, 10)) != true || b.state.namespaces.HasPrefix(&record.Item{Manifest: b.manifest(2)}, []byte{1}) {
		t.Error("how a value in parts begins")
	}
}

// TestUploadLimits checks the limits of chunks without references, in total and for one
// uploader.
func TestUploadLimits(t *testing.T) {
	s := mustLoad(plainRecords{})
	n := uint64(0)
	send := func(owner string, size int) record.Result {
		n++
		b := binary.LittleEndian.AppendUint64(nil, n)
		b = append(b, make([]byte, size-len(b))...)
		return s.Step(&record.Upload{Owner: owner, Hash: chunk.HashOf(b), Bytes: b})
	}
	refused := func(r record.Result, what string) {
		t.Helper()
		tooLarge := what == fmt.Sprint(chunk.MaxBytes) // the only limit for which no wait helps
		if r.Code != record.Limit || !strings.Contains(r.Detail, what) || r.Full == tooLarge {
			t.Errorf("%v, want a limit that says %s", r, what)
		}
	}
	if r := s.Step(&record.Upload{Owner: "a/b", Bytes: []byte("x")}); r.Code != record.Invalid {
		t.Errorf("a bad owner: %v", r)
	}
	if r := s.Step(&record.Upload{}); r.Code != record.Invalid {
		t.Errorf("an empty part: %v", r)
	}
	refused(send("w", chunk.MaxBytes+1), fmt.Sprint(chunk.MaxBytes))
	if r := send("w", chunk.MaxBytes); r.Code != record.OK {
		t.Errorf("the largest part: %v", r)
	}
	// Pretend that the worker has uploaded more.
	s.blobs.Chunks.AddLease(&blobs.Lease{Hash: chunk.Hash{1}, Owner: "w", Until: record.UploadLease, Size: blobs.MaxUploaderBytes - chunk.MaxBytes - 100})
	if r := send("w", 100); r.Code != record.OK {
		t.Errorf("as much as one may send: %v", r)
	}
	refused(send("w", 8), fmt.Sprint(blobs.MaxUploaderBytes))
	_, sent := s.Uploads()
	s.blobs.Chunks.AddLease(&blobs.Lease{Hash: chunk.Hash{2}, Owner: "others", Until: record.UploadLease, Size: blobs.MaxUploadBytes - 100 - sent})
	if r := send("v", 100); r.Code != record.OK {
		t.Errorf("as much as all may send: %v", r)
	}
	refused(send("u", 8), fmt.Sprint(uint64(blobs.MaxUploadBytes)))
	if !tier.IsNightly {
		return
	}
	s = mustLoad(plainRecords{})
	for range blobs.MaxUploads {
		send("", 8)
	}
	refused(send("", 8), fmt.Sprint(blobs.MaxUploads))
	s.Advance(record.UploadLease)
	if k, size := s.Uploads(); k != 0 || size != 0 || s.blobs.Chunks.CheckLeases() != nil || len(s.settled()) != 1 {
		t.Errorf("when their time is over, %d of %d bytes are left", k, size)
	}
	if r := send("", 8); r.Code != record.OK || s.NextDeadline() != 2*record.UploadLease {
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
	b.state.Step(&record.Upload{Hash: h, Bytes: p})
	if b.state.Needed(h) {
		t.Error("needed again at once")
	}
	b.state.Advance(b.state.Clock + record.UploadLease/2 + 1)
	if !b.state.Needed(h) {
		t.Error("not needed although half its time is over")
	}
	b.state.Step(&record.Upload{Owner: "w", Hash: h, Bytes: p})
	if b.state.Needed(h) || b.state.Part(h) == nil || !bytes.Equal(b.state.Part(h), p) {
		t.Error("needed after it was sent again")
	}
}

// TestHistoryInChunks checks that the history of a namespace keeps the newest of the previous
// values in chunks. Versions whose values were removed cannot be restored.
func TestHistoryInChunks(t *testing.T) {
	b := newBulk(t)
	third := func() record.Delta {
		return record.Delta{Put: []record.Item{{Key: "k", Manifest: b.manifest(partsOf / 3)}}}
	}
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
	b.complete("a", record.Delta{Put: []record.Item{{Key: "k", Manifest: b.manifest(partsOf - 1)}}})
	restorable(true, true, true, true, false, false)
	b.complete("a", record.Delta{Put: []record.Item{{Key: "k", Value: []byte("small")}}})
	restorable(true, true, false, false, false, false, false)
	b.state.Step(&record.Submit{ID: "r", Namespace: "a", Kind: record.Restore, Body: record.RestoreBody(6)})
	if it, _, _ := b.state.Stored("a", "k"); it.Manifest == nil || it.Size() != record.EarlyValueBytes-chunk.MaxBytes {
		t.Errorf("restored to %d bytes, %q", it.Size(), b.state.Task("r").Causes)
	}
	restorable(true, true, true, false, false, false, false, false)
	for i := range 2 * record.HistoryVersions {
		b.complete("a", record.Delta{Put: []record.Item{{Key: "k", Value: []byte{byte(i)}}}})
	}
	if err := recountBulk(b); err != nil {
		t.Error(err)
	}
	if c, _ := b.state.blobs.Chunks.Count(b.hash); c.Refs != 1 {
		t.Errorf("%d references are left of a past that is over", c.Refs)
	}
}

// TestForkInChunks checks that a fork does not copy chunks, and that they do not count for its
// limit.
func TestForkInChunks(t *testing.T) {
	b := newBulk(t)
	b.patch("a", record.Delta{Put: []record.Item{{Key: "k", Manifest: b.manifest(partsOf)}, {Key: "l", Value: []byte("v")}}})
	before := len(b.state.settled())
	b.state.Step(&record.Submit{ID: "f", Namespace: "b", Kind: record.Fork, Body: record.ForkBody("a")})
	if x := b.state.Task("f"); x.State != record.Succeeded || b.state.Namespace("b").Bytes != b.state.Namespace("a").Bytes {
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
	for name := range s.namespaces.TableForTests() {
		s.StoredItems(name, 0, func(it record.Item, _ uint64) { add(it.Manifest) })
	}
	s.rec.Scan("u/", "", func(_ string, rec []byte) bool {
		for _, it := range namespaces.MustDecodeUndo(rec).Previous {
			add(it.Manifest)
		}
		return true
	})
	s.rec.Scan(record.ReaderCopyPrefix, "", func(key string, rec []byte) bool {
		add(namespaces.CopiedItem(key, rec).Manifest)
		return true
	})
	for _, t := range liveTasks(s) {
		if t.Kind == record.PatchChunks {
			blobs.EachManifest(t.Body, add)
		}
	}
	files := s.liveHolds()
	s.rec.Scan("t/", "", func(_ string, rec []byte) bool {
		t := record.MustDecodeTask(rec)
		add(t.LargeResult)
		files.addTask(t)
		return true
	})
	for _, h := range files {
		add(h.manifest)
	}
	spares, _ := s.blobs.Files.Spares()
	for _, x := range spares {
		add(x)
	}
	there, stored, size := 0, 0, uint64(0)
	for _, p := range partPool {
		c, ok := s.blobs.Chunks.Count(p.Hash)
		l := s.blobs.Chunks.Lease(p.Hash)
		wanted := refs[p.Hash] > 0 || l != nil
		if ok != wanted || c.Refs != refs[p.Hash] || (s.Part(p.Hash) != nil) != wanted || s.rec.Get(blobs.LeaseKey(p.Hash)) != nil != (l != nil) {
			return fmt.Errorf("part %q: %d references, counted %d, there %v, leased %v", p.Bytes, refs[p.Hash], c.Refs, ok, l != nil)
		}
		if ok {
			there++
			if c.Size != uint64(len(p.Bytes)) || !bytes.Equal(s.Part(p.Hash), p.Bytes) {
				return fmt.Errorf("part %q is %q of %d bytes", p.Bytes, s.Part(p.Hash), c.Size)
			}
		}
		if l != nil {
			if c.Refs > 0 || l.Until <= s.Clock {
				return fmt.Errorf("part %q has %d references and a lease until %d at %d", p.Bytes, c.Refs, l.Until, s.Clock)
			}
			size += l.Size
		}
	}
	s.rec.Scan("p/", "", func(string, []byte) bool { stored++; return true })
	s.rec.Scan("c/", "", func(string, []byte) bool { stored++; return true })
	if n, bytes := s.Uploads(); stored != 2*there || bytes != size {
		return fmt.Errorf("%d records of %d parts; leases of %d bytes, counted %d of %d", stored, there, size, n, bytes)
	}
	return s.blobs.Chunks.CheckLeases()
}

func TestUploadWithoutBytesExtendsTheLease(t *testing.T) {
	for level, renews := range map[uint64]bool{since.StatedKinds - 1: false, since.StatedKinds: true} {
		s := mustLoad(plainRecords{})
		s.Step(&record.RaiseLevel{Level: level})
		u, unknown := uploadOf("chunk"), chunk.Hash{1}
		s.Step(u)
		s.Advance(record.UploadLease - 1)
		if r := s.Step(&record.Upload{Hash: u.Hash}); (r.Code == record.OK) != renews || s.Renewable(u.Hash) != renews {
			t.Errorf("level %d: %v", level, r)
		}
		if r := s.Step(&record.Upload{Hash: unknown}); r.Code == record.OK || s.Renewable(unknown) || !s.Needed(unknown) {
			t.Errorf("level %d, an unknown chunk: %v", level, r)
		}
		s = mustLoad(s.settled())
		s.Advance(2*record.UploadLease - 2)
		if (s.Part(u.Hash) != nil) != renews {
			t.Errorf("level %d: the chunk is %q", level, s.Part(u.Hash))
		}
		s.Advance(2 * record.UploadLease)
		if s.Part(u.Hash) != nil {
			t.Errorf("level %d: the chunk has outlived its lease", level)
		}
	}
}

func TestChunkInAFile(t *testing.T) {
	s := mustLoad(plainRecords{})
	h, other := chunk.Hash{1}, chunk.Hash{2}
	for i, step := range []struct {
		command record.Command
		want    record.Code
	}{
		{&record.RaiseLevel{Level: since.ChunkFiles - 1}, record.OK},
		{&record.Upload{Hash: h, FileBytes: 100, UploadIndex: 7}, record.Invalid},
		{&record.FenceUploads{Below: 7}, record.Invalid},
		{&record.RaiseLevel{Level: since.ChunkFiles}, record.OK},
		{&record.FenceUploads{Below: 7}, record.OK},
		{&record.FenceUploads{Below: 3}, record.Duplicate},
		{&record.Upload{Hash: other, FileBytes: 100, UploadIndex: 6}, record.Stale},
		{&record.Upload{Hash: other, FileBytes: chunk.MaxBytes + 1, UploadIndex: 7}, record.Limit},
		{&record.Upload{Hash: h, FileBytes: 100, UploadIndex: 7}, record.OK},
		{&record.SetFull{Reason: "no space"}, record.OK},
		{&record.Upload{Hash: other, FileBytes: 100, UploadIndex: 7}, record.Limit},
	} {
		if r := s.Step(step.command); r.Code != step.want {
			t.Fatalf("step %d: %v, want %v", i, r, step.want)
		}
		s = mustLoad(s.settled())
	}
	if _, leased := s.Uploads(); leased != 100 || s.ChunkFileSize(h) != 100 || s.Needed(h) || !s.Needed(other) {
		t.Errorf("the state has %d bytes in a file, and %d with a lease", s.ChunkFileSize(h), leased)
	}
	if err := s.CheckRecords(func() error { return nil }); err != nil {
		t.Error(err)
	}
	s.Advance(record.UploadLease)
	if s.ChunkFileSize(h) != 0 || !s.Needed(h) || s.UploadLowWaterMark() != 7 {
		t.Errorf("after the lease the file has %d bytes, and the fence is %d", s.ChunkFileSize(h), s.UploadLowWaterMark())
	}
}

func TestLongChunksNeedTheirLevel(t *testing.T) {
	for _, c := range []struct {
		level, size uint64
		want        record.Code
	}{
		{since.LongChunks - 1, 512<<10 + 1, record.Limit},
		{since.LongChunks, 2 << 20, record.OK},
		{since.LongChunks, 2<<20 + 1, record.Limit},
	} {
		s := mustLoad(plainRecords{})
		s.Step(&record.RaiseLevel{Level: c.level})
		if r := s.Step(&record.Upload{FileBytes: c.size}); r.Code != c.want {
			t.Errorf("level %d, %d bytes: %+v", c.level, c.size, r)
		}
	}
}

// Below the level, the state must stay that of older nodes.
func TestInterruptedUploadsEnd(t *testing.T) {
	for _, level := range []uint64{since.EndedUploads - 1, since.EndedUploads} {
		s := mustLoad(plainRecords{})
		own, other := chunk.Hash{1}, chunk.Hash{2}
		for _, c := range []record.Command{
			&record.RaiseLevel{Level: level},
			&record.OpenJob{ID: "j"},
			&record.Upload{Owner: names.JobUploader("j"), Hash: own, FileBytes: 100},
			&record.Upload{Owner: names.JobUploader("k"), Hash: other, FileBytes: 100},
			&record.CancelJob{ID: "j"},
			&record.RemoveJob{ID: "j"},
		} {
			if r := s.Step(c); r.Code != record.OK {
				t.Fatalf("%T: %v", c, r)
			}
			s = mustLoad(s.settled())
		}
		ends := level >= since.EndedUploads
		if s.Needed(own) != ends || s.Needed(other) {
			t.Errorf("level %d: the job's chunk is gone: %v; the other one: %v", level, s.Needed(own), s.Needed(other))
		}
		if r := s.Step(&record.EndUploads{}); s.Needed(other) != ends {
			t.Errorf("level %d: EndUploads: %v", level, r)
		}
	}
}
