package fsm

import (
	"bytes"
	"context"
	"maps"
	"slices"

	"farm/fsm/overlay"
	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/chunk/chunkdir"
	"farm/scheduler"
)

// A chunk is a piece of a large value. For large chunks the state has only the hash and the size,
// and the bytes are in files beside it. The machine tells a ChunkKeeper which files those are. It
// never waits for a file, so neither the state nor its hash depends on the files that a node has.

// chunkFilesPerPage is the number of records of such chunks that are read at a time.
const chunkFilesPerPage = 1024

// ChunkKeeper keeps the files of chunks in step with the state. Changed and Replaced run with the
// state locked for writing, so they must not block or call the machine.
type ChunkKeeper interface {
	// Changed reports that the state has gained or lost a chunk in a file.
	Changed(h chunk.Hash)
	// Replaced reports that a snapshot has replaced the state.
	Replaced()
	// Read returns a chunk for a backup, or nil if no node has it.
	Read(ctx context.Context, h chunk.Hash) ([]byte, error)
}

// chunkFiles connects the overlay of a machine to the files of its chunks.
type chunkFiles struct {
	dir    *chunkdir.Dir
	keeper ChunkKeeper
}

// Changed implements overlay.Files.
func (f *chunkFiles) Changed(h chunk.Hash) { f.keeper.Changed(h) }

// Read implements overlay.Files.
func (f *chunkFiles) Read(h chunk.Hash) []byte {
	b, _ := f.dir.Read(h)
	return b
}

// localFiles is the ChunkKeeper of a machine without other nodes.
type localFiles struct{ dir *chunkdir.Dir }

func (localFiles) Changed(chunk.Hash) {}

func (localFiles) Replaced() {}

func (f localFiles) Read(_ context.Context, h chunk.Hash) ([]byte, error) { return f.dir.Read(h) }

// InChunkFile reports whether a chunk that the state has, or that is kept for a reader of an
// earlier log index (Pin), is stored in a file. Call it only inside View.
func (m *Machine) InChunkFile(h chunk.Hash) bool { return m.overlay.InChunkFile(h) }

// ReadChunk returns a chunk of the state, also from its file, or nil. Call it only inside View.
func (m *Machine) ReadChunk(h chunk.Hash) []byte {
	if m.InChunkFile(h) {
		return m.overlay.ReadChunkFile(h)
	}
	return m.Part(h)
}

// EachChunkFile calls visit with the chunks that the state has in files, some at a time, and
// returns its first error. The state can change between the calls.
func (m *Machine) EachChunkFile(visit func([]chunk.Hash) error) error {
	for from := ""; ; {
		var page []chunk.Hash
		m.View(func(*scheduler.State) {
			m.overlay.Scan(overlay.ChunkFilePrefix, from, func(key string, _ []byte) bool {
				if h, ok := overlay.HashInKey(key); ok {
					page = append(page, h)
				}
				return len(page) < chunkFilesPerPage
			})
		})
		if len(page) == 0 {
			return nil
		}
		if err := visit(page); err != nil {
			return err
		}
		// This is the lowest key that follows the page.
		from = overlay.ChunkFileKey(page[len(page)-1]) + "\x00"
	}
}

// UnusedChunkFiles returns the given chunks that this node does not need. A chunk is needed while
// the state in memory, the state on disk, a pin or an open backup has it. lowWaterMark is the
// scheduler's UploadLowWaterMark at the same moment: the state refuses the uploads that began
// before that log index.
func (m *Machine) UnusedChunkFiles(hashes []chunk.Hash) (unused []chunk.Hash, lowWaterMark uint64) {
	m.View(func(s *scheduler.State) {
		lowWaterMark = s.UploadLowWaterMark()
		streams := m.store.openStreams()
		for _, h := range hashes {
			key := overlay.ChunkFileKey(h)
			// While a flush changes the record, the file can have it or not, and a snapshot that is
			// just being opened can see either state.
			_, flushing := m.overlay.Frozen.Get(key)
			inState := m.InChunkFile(h) || flushing || m.store.get(key) != nil
			hasChunk := func(stream *snapshotStream) bool { return stream.has(key) }
			if !inState && !slices.ContainsFunc(streams, hasChunk) {
				unused = append(unused, h)
			}
		}
	})
	return unused, lowWaterMark
}

func (s *store) openStreams() []*snapshotStream {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.streams))
}

// has reports whether the snapshot is open, and has a record.
func (s *snapshotStream) has(key string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tx != nil && s.tx.Bucket(recordsBucket).Get([]byte(key)) != nil
}

// chunkFile describes a chunk in a file.
type chunkFile struct {
	hash chunk.Hash
	size uint64
}

// decodeChunkFile verifies and decodes the stored record of a chunk in a file.
func decodeChunkFile(key, sealed []byte) (chunkFile, error) {
	value, err := unseal(key, sealed)
	if err != nil {
		return chunkFile{}, err
	}
	r := wire.NewReader(value)
	r.Byte() // skips the version of the format
	h, ok := overlay.HashInKey(string(key))
	size := r.Uint()
	if !ok || r.Done() != nil || size > chunk.MaxLongBytes {
		return chunkFile{}, badSnapshot("record %q describes no chunk", key)
	}
	return chunkFile{hash: h, size: size}, nil
}

// chunkFilesAfter returns the next page of the chunks that the snapshot has in files. The first
// call passes nil, and each later call passes the previous result. An empty page is the end.
func (s *snapshotStream) chunkFilesAfter(previous []chunkFile) (page []chunkFile, err error) {
	from := overlay.ChunkFilePrefix
	if len(previous) > 0 {
		from = overlay.ChunkFileKey(previous[len(previous)-1].hash) + "\x00" // the lowest key that follows
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tx == nil {
		return nil, ErrClosed
	}
	err = catchFaults(s.store.path, func() error {
		c := s.tx.Bucket(recordsBucket).Cursor()
		prefix := []byte(overlay.ChunkFilePrefix)
		for key, sealed := c.Seek([]byte(from)); bytes.HasPrefix(key, prefix) && len(page) < chunkFilesPerPage; key, sealed = c.Next() {
			file, err := decodeChunkFile(key, sealed)
			if err != nil {
				return err
			}
			page = append(page, file)
		}
		return nil
	})
	return page, err
}

// eachChunkFile calls visit for each page of chunkFilesAfter, and returns its first error.
func (s *snapshotStream) eachChunkFile(visit func([]chunkFile) error) (err error) {
	var page []chunkFile
	for {
		if page, err = s.chunkFilesAfter(page); err != nil || len(page) == 0 {
			return err
		}
		if err := visit(page); err != nil {
			return err
		}
	}
}
