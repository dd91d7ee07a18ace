// Package transfer uploads the chunks of large values to a farm and downloads them. It sends only
// chunks that the farm lacks, limits the messages in flight, and checks each downloaded chunk
// against its hash. Large chunks reach a local farm through its folder, see [ThroughFolder]. The
// protobuf messages call a chunk a part.
package transfer

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"

	"farm/internal/api"
	"farm/internal/api/bulk"
	"farm/internal/base/memory/headroom"
	"farm/internal/base/text"
	"farm/internal/chunk"
	"farm/internal/chunk/chunkdir"
)

// Limits of a message. Both sides enforce them.
const (
	MaxHashes    = 8_192   // hashes in one message
	MessageBytes = 2 << 20 // approximate bytes of chunks in one message
	maxInFlight  = 3       // messages with chunks in flight
	MaxChunks    = 64      // chunks in one message

	// MaxMessageBytes limits the bytes of chunks in any message. It leaves room below
	// api.MaxMessage.
	MaxMessageBytes = 6 << 20
)

// Messages divides the chunks of an upload into messages. Each message costs the nodes some syncs,
// however many chunks it has, so long chunks get larger messages. Release 0.11 refuses those, but
// it gets no long chunks.
func Messages(chunks []chunk.Chunk) (messages [][]chunk.Chunk) {
	enough := MessageBytes
	if slices.ContainsFunc(chunks, func(c chunk.Chunk) bool { return c.Size() > chunk.MaxBytes }) {
		enough = MaxMessageBytes
	}
	from, size := 0, 0
	for i, c := range chunks {
		isFull := size >= enough || size+c.Size() > MaxMessageBytes || i-from == MaxChunks
		if isFull && i > from {
			messages = append(messages, chunks[from:i])
			from, size = i, 0
		}
		size += c.Size()
	}
	if from < len(chunks) {
		messages = append(messages, chunks[from:])
	}
	return messages
}

// CarriedBytes is the greatest size of a bundle that travels in the report of its attempt, without
// an upload.
const CarriedBytes = 32 << 10

// RefusedError is returned if the farm refused a request. The connection still works.
type RefusedError struct{ Err *api.Error }

// Error returns the farm's message.
func (e *RefusedError) Error() string { return e.Err.GetMessage() }

func refusal(e *api.Error) error {
	if e == nil {
		return nil
	}
	return &RefusedError{e}
}

// renewInterval is the time after which an upload that makes progress offers its earlier chunks
// again. The farm removes a chunk that is unused for ten minutes, and an offer in the second half
// of that time restarts the ten minutes.
const renewInterval = time.Minute

// Upload offers the hashes of the chunks to the farm, and uploads the chunks that it lacks. A chunk
// without bytes is only offered, so that the farm keeps it longer. owner is the ID of the worker
// that sends them, or empty for a client. Errors are *RefusedError or errors of the connection.
// Repeating the call is safe.
func Upload(ctx context.Context, c api.PartsClient, owner string, chunks []chunk.Chunk) error {
	r := &remote{client: c, owner: owner}
	if slices.ContainsFunc(chunks, isWorthStaging) {
		r.folder = folderOf(c)
	}
	return UploadTo(ctx, r, chunks)
}

// Receiver is the leader's side of an upload. Its methods must be safe for concurrent use.
type Receiver interface {
	// Offer gets at most MaxHashes hashes, and returns the hashes whose chunks the farm needs.
	Offer(context.Context, []chunk.Hash) ([]chunk.Hash, error)
	// Put stores the chunks of one message.
	Put(context.Context, []chunk.Chunk) error
}

// UploadTo is Upload for any receiver.
func UploadTo(ctx context.Context, to Receiver, chunks []chunk.Chunk) error {
	byHash := make(map[chunk.Hash]chunk.Chunk, len(chunks))
	var hashes []chunk.Hash
	for _, p := range chunks {
		earlier, known := byHash[p.Hash]
		if !known {
			hashes = append(hashes, p.Hash)
		}
		if earlier.Bytes == nil { // of equal chunks, keep one that has its bytes
			byHash[p.Hash] = p
		}
	}
	needed, err := offer(ctx, to, hashes)
	if err != nil {
		return err
	}
	var parts []chunk.Chunk
	for _, h := range needed {
		p, offered := byHash[h]
		if !offered {
			return fmt.Errorf("%w: the farm requested a chunk that was not offered", chunk.ErrMismatch)
		}
		if p.Bytes != nil {
			parts = append(parts, p)
		}
	}
	g, each := errgroup.WithContext(ctx)
	g.SetLimit(maxInFlight)
	messages := Messages(parts)
	for renewed := time.Now(); len(messages) > 0 && each.Err() == nil; messages = messages[1:] {
		if time.Since(renewed) >= renewInterval {
			renewed = time.Now()
			g.Go(func() error {
				_, err := offer(each, to, hashes)
				return err
			})
		}
		message := messages[0]
		g.Go(func() error { return to.Put(each, message) })
	}
	if err := g.Wait(); err != nil || len(messages) == 0 {
		return err
	}
	return ctx.Err()
}

// offer returns the hashes whose chunks the farm needs.
func offer(ctx context.Context, to Receiver, hashes []chunk.Hash) (needed []chunk.Hash, err error) {
	for some := range slices.Chunk(hashes, MaxHashes) {
		more, err := to.Offer(ctx, some)
		if err != nil {
			return nil, err
		}
		needed = append(needed, more...)
	}
	return needed, nil
}

// remote is a Receiver in another process.
type remote struct {
	client api.PartsClient
	owner  string
	folder farmFolder
	// The leader's folder of chunks, if this process can write files there instead of sending
	// bytes; or nil.
	staging atomic.Pointer[chunkdir.Dir]
}

// Offer implements Receiver.
func (r *remote) Offer(ctx context.Context, hashes []chunk.Hash) ([]chunk.Hash, error) {
	needed, err := r.client.Offer(ctx, &api.OfferParts{Hashes: chunk.Hashes(hashes), Local: r.folder != ""})
	if err := cmp.Or(err, refusal(needed.GetError())); err != nil {
		return nil, err
	}
	r.staging.Store(r.folder.chunksOf(needed.Node))
	return chunk.ParseHashes(needed.Hashes)
}

// Put implements Receiver.
func (r *remote) Put(ctx context.Context, chunks []chunk.Chunk) error {
	kept, err := r.putStaged(ctx, r.staging.Load(), chunks)
	if kept.GetSendBytes() { // the leader cannot use a staged file
		r.staging.Store(nil)
		kept, err = r.putStaged(ctx, nil, chunks)
	}
	return cmp.Or(err, refusal(kept.GetError()))
}

// WithoutCopies selects the codec of farm, which saves copies of the chunks in a call.
func WithoutCopies() grpc.CallOption { return grpc.ForceCodecV2(text.NewCodec(text.Repair)) }

// Download downloads chunks and passes each chunk that exists to the callback have, in the order of
// the hashes. It returns ErrMismatch if the farm sends wrong chunks, *RefusedError, or an error of
// the connection.
func Download(ctx context.Context, c api.PartsClient, hashes []chunk.Hash, have func(chunk.Hash, []byte)) error {
	return download(ctx, c.Get, folderOf(c), hashes, have)
}

// GetCall is a call that works like Get of api.PartsClient.
type GetCall func(context.Context, *api.GetParts, ...grpc.CallOption) (*api.PartsFound, error)

// DownloadWith is Download for any GetCall.
func DownloadWith(ctx context.Context, get GetCall, hashes []chunk.Hash, have func(chunk.Hash, []byte)) error {
	return download(ctx, get, "", hashes, have)
}

func download(ctx context.Context, get GetCall, folder farmFolder, hashes []chunk.Hash, have func(chunk.Hash, []byte)) error {
	for len(hashes) > 0 {
		asked := hashes[:min(len(hashes), MaxHashes)]
		found, err := get(ctx, &api.GetParts{Hashes: chunk.Hashes(asked), Local: folder != ""}, WithoutCopies())
		if err := cmp.Or(err, refusal(found.GetError())); err != nil {
			return err
		}
		done, err := deliver(found, folder.chunksOf(found.Node), asked, have)
		if errors.Is(err, errUnreadable) {
			folder = "" // ask for bytes from now on: the node finds another copy, or reports the loss
		} else if err != nil {
			return err
		}
		hashes = hashes[done:]
	}
	return nil
}

var errUnreadable = errors.New("the file of a chunk is missing or damaged")

// deliver checks the chunks of an answer and passes them to the callback have. It returns the
// number of answered hashes. dir can be nil.
func deliver(found *api.PartsFound, dir *chunkdir.Dir, asked []chunk.Hash, have func(chunk.Hash, []byte)) (done int, err error) {
	// The answer follows the order of asked. Each chunk is the next of found.Parts, unless its hash
	// is the next in found.InFiles, which lists the chunks to read from the node's folder.
	sent := hashAll(slices.Values(found.Parts))
	inFiles := found.InFiles
	for _, h := range asked {
		var c chunk.Chunk
		if dir != nil && bytes.HasPrefix(inFiles, h[:]) {
			inFiles = inFiles[len(h):]
			if c.Bytes, err = dir.ReadWithChecksum(h); err != nil {
				return done, errUnreadable
			}
			c.Hash = h
		} else if len(sent) > 0 {
			c, sent = sent[0], sent[1:]
		} else {
			break
		}
		switch {
		case len(c.Bytes) == 0: // the farm lacks this chunk
		case c.Hash != h:
			return done, fmt.Errorf("%w: the farm sent a chunk with another hash", chunk.ErrMismatch)
		default:
			have(h, c.Bytes)
		}
		done++
	}
	if done == 0 || len(sent) > 0 {
		return done, fmt.Errorf("%w: the farm sent %d chunks for %d hashes", chunk.ErrMismatch, len(found.Parts), len(asked))
	}
	return done, nil
}

// DownloadValue downloads a value of at most limit bytes. It returns the errors of
// Download, or ErrMismatch if a chunk no longer exists.
func DownloadValue(ctx context.Context, c api.PartsClient, m chunk.Manifest, limit uint64) ([]byte, error) {
	codec := grpc.ForceCodecV2(&reusingCodec{CodecV2: text.NewCodec(text.Repair)})
	get := func(ctx context.Context, q *api.GetParts, _ ...grpc.CallOption) (*api.PartsFound, error) {
		return c.Get(ctx, q, codec)
	}
	// The chunks arrive in order, so AssembleIfFits has copied each one before the next answer
	// overwrites it.
	return AssembleIfFits(m, limit, func(hashes []chunk.Hash, have func(chunk.Hash, []byte)) error {
		return download(ctx, get, folderOf(c), hashes, have)
	})
}

// reusingCodec decodes all answers of one download in the same buffer.
type reusingCodec struct {
	encoding.CodecV2
	buffer []byte
}

// Unmarshal implements encoding.CodecV2.
func (c *reusingCodec) Unmarshal(data mem.BufferSlice, v any) error {
	c.buffer = slices.Grow(c.buffer[:0], data.Len())[:data.Len()]
	data.CopyTo(c.buffer)
	return bulk.UnmarshalChunks(c.buffer, v.(*api.PartsFound))
}

// AssembleIfFits is like DownloadValue, but the callback get downloads the chunks. In a node or a
// worker, both functions return a *headroom.Error if the process lacks the memory for the value.
func AssembleIfFits(m chunk.Manifest, limit uint64, get func(hashes []chunk.Hash, have func(chunk.Hash, []byte)) error) ([]byte, error) {
	if m.Size > limit {
		return nil, fmt.Errorf("%w: the value has %d bytes, the limit is %d", chunk.ErrMismatch, m.Size, limit)
	}
	var value []byte
	if err := headroom.Use(int64(m.Size), func() { value = make([]byte, 0, m.Size) }); err != nil {
		return nil, err
	}
	held := make(map[chunk.Hash][]byte, len(m.Chunks))
	var distinct []chunk.Hash
	for _, h := range m.Chunks {
		if _, known := held[h]; !known {
			held[h] = nil
			distinct = append(distinct, h)
		}
	}
	// Each chunk moves into the value as soon as those before it are there, so that the bytes are
	// in memory only once.
	rest := m.Chunks
	err := get(distinct, func(h chunk.Hash, b []byte) {
		held[h] = b
		for ; len(rest) > 0; rest = rest[1:] {
			next, from := held[rest[0]], len(value)
			if next == nil || len(next) > cap(value)-from {
				break
			}
			value = append(value, next...)
			held[rest[0]] = value[from:] // a chunk can occur again, and b may be overwritten by then
		}
	})
	switch {
	case err != nil:
		return nil, err
	case len(rest) > 0:
		return nil, fmt.Errorf("%w: chunk %x is missing or too long", chunk.ErrMismatch, rest[0][:6])
	case len(value) != cap(value):
		return nil, fmt.Errorf("%w: the value has %d bytes, but its chunks have %d", chunk.ErrMismatch, m.Size, len(value))
	}
	return value, nil
}

// EncodeManifest converts a manifest for a message. The result for nil is nil.
func EncodeManifest(m *chunk.Manifest) *api.Manifest {
	if m == nil {
		return nil
	}
	return &api.Manifest{Size: m.Size, Hashes: chunk.Hashes(m.Chunks)}
}

// DecodeManifest converts a manifest from a message. It returns ErrMismatch if the manifest
// is invalid.
func DecodeManifest(m *api.Manifest) (*chunk.Manifest, error) {
	if m == nil {
		return nil, nil
	}
	hashes, err := chunk.ParseHashes(m.Hashes)
	if err == nil && len(hashes) == 0 {
		err = fmt.Errorf("%w: the manifest contains no chunks", chunk.ErrMismatch)
	}
	return &chunk.Manifest{Size: m.Size, Chunks: hashes}, err
}
