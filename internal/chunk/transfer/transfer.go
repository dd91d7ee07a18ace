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
// however many chunks it has, so chunks above chunk.MaxBytes get larger messages.
func Messages(chunks []chunk.Chunk) (messages [][]chunk.Chunk) {
	targetBytes := MessageBytes
	if slices.ContainsFunc(chunks, func(c chunk.Chunk) bool { return c.Size() > chunk.MaxBytes }) {
		targetBytes = MaxMessageBytes
	}
	start, size := 0, 0
	for i, c := range chunks {
		isFull := size >= targetBytes || size+c.Size() > MaxMessageBytes || i-start == MaxChunks
		if isFull && i > start {
			messages = append(messages, chunks[start:i])
			start, size = i, 0
		}
		size += c.Size()
	}
	if start < len(chunks) {
		messages = append(messages, chunks[start:])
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
	for _, c := range chunks {
		earlier, known := byHash[c.Hash]
		if !known {
			hashes = append(hashes, c.Hash)
		}
		if earlier.Bytes == nil { // of equal chunks, keep one that has its bytes
			byHash[c.Hash] = c
		}
	}
	needed, err := offer(ctx, to, hashes)
	if err != nil {
		return err
	}
	var toSend []chunk.Chunk
	for _, h := range needed {
		c, offered := byHash[h]
		if !offered {
			return fmt.Errorf("%w: the farm requested a chunk that was not offered", chunk.ErrMismatch)
		}
		if c.Bytes != nil {
			toSend = append(toSend, c)
		}
	}
	g, groupCtx := errgroup.WithContext(ctx)
	g.SetLimit(maxInFlight)
	messages := Messages(toSend)
	renewed := time.Now()
	for len(messages) > 0 && groupCtx.Err() == nil {
		if time.Since(renewed) >= renewInterval {
			renewed = time.Now()
			g.Go(func() error {
				_, err := offer(groupCtx, to, hashes)
				return err
			})
		}
		message := messages[0]
		messages = messages[1:]
		g.Go(func() error { return to.Put(groupCtx, message) })
	}
	if err := g.Wait(); err != nil || len(messages) == 0 {
		return err
	}
	return ctx.Err() // no call has failed, so the end of ctx has left messages unsent
}

// offer returns the hashes whose chunks the farm needs.
func offer(ctx context.Context, to Receiver, hashes []chunk.Hash) (needed []chunk.Hash, err error) {
	for batch := range slices.Chunk(hashes, MaxHashes) {
		more, err := to.Offer(ctx, batch)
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
	reply, err := r.client.Offer(ctx, &api.OfferParts{Hashes: chunk.Hashes(hashes), Local: r.folder != ""})
	if err := cmp.Or(err, refusal(reply.GetError())); err != nil {
		return nil, err
	}
	r.staging.Store(r.folder.chunksOf(reply.Node))
	return chunk.ParseHashes(reply.Hashes)
}

// Put implements Receiver.
func (r *remote) Put(ctx context.Context, chunks []chunk.Chunk) error {
	reply, err := r.putStaged(ctx, r.staging.Load(), chunks)
	if reply.GetSendBytes() { // the leader cannot use a staged file
		r.staging.Store(nil)
		reply, err = r.putStaged(ctx, nil, chunks)
	}
	return cmp.Or(err, refusal(reply.GetError()))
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

// download repeats the call until each hash is answered, because one answer has a limited size.
func download(ctx context.Context, get GetCall, folder farmFolder, hashes []chunk.Hash, have func(chunk.Hash, []byte)) error {
	for len(hashes) > 0 {
		asked := hashes[:min(len(hashes), MaxHashes)]
		reply, err := get(ctx, &api.GetParts{Hashes: chunk.Hashes(asked), Local: folder != ""}, WithoutCopies())
		if err := cmp.Or(err, refusal(reply.GetError())); err != nil {
			return err
		}
		answered, err := deliver(reply, folder.chunksOf(reply.Node), asked, have)
		if errors.Is(err, errUnreadable) {
			folder = "" // ask for bytes from now on: the node finds another copy, or reports the loss
		} else if err != nil {
			return err
		}
		hashes = hashes[answered:]
	}
	return nil
}

var errUnreadable = errors.New("the file of a chunk is missing or damaged")

// deliver checks the chunks of an answer and passes them to the callback have. It returns the
// number of answered hashes. dir can be nil.
func deliver(reply *api.PartsFound, dir *chunkdir.Dir, asked []chunk.Hash, have func(chunk.Hash, []byte)) (answered int, err error) {
	// The answer follows the order of asked. Each chunk is the next of reply.Parts, unless its hash
	// is the next in reply.InFiles, which lists the chunks to read from the node's folder.
	sent := hashAll(slices.Values(reply.Parts))
	inFiles := reply.InFiles
	for _, h := range asked {
		var c chunk.Chunk
		if dir != nil && bytes.HasPrefix(inFiles, h[:]) {
			inFiles = inFiles[len(h):]
			if c.Bytes, err = dir.ReadWithChecksum(h); err != nil {
				return answered, errUnreadable
			}
			c.Hash = h
		} else if len(sent) > 0 {
			c, sent = sent[0], sent[1:]
		} else {
			break // the answer ends here, and the caller asks again for the rest
		}
		if len(c.Bytes) > 0 { // otherwise the farm lacks this chunk
			if c.Hash != h {
				return answered, fmt.Errorf("%w: the farm sent a chunk with another hash", chunk.ErrMismatch)
			}
			have(h, c.Bytes)
		}
		answered++
	}
	if answered == 0 || len(sent) > 0 {
		return answered, fmt.Errorf("%w: the farm sent %d chunks for %d hashes", chunk.ErrMismatch, len(reply.Parts), len(asked))
	}
	return answered, nil
}

// DownloadValue downloads a value of at most limit bytes. It returns the errors of
// Download, or ErrMismatch if a chunk no longer exists.
func DownloadValue(ctx context.Context, c api.PartsClient, m chunk.Manifest, limit uint64) ([]byte, error) {
	codec := grpc.ForceCodecV2(&reusingCodec{CodecV2: text.NewCodec(text.Repair)})
	get := func(ctx context.Context, request *api.GetParts, _ ...grpc.CallOption) (*api.PartsFound, error) {
		return c.Get(ctx, request, codec)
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
func AssembleIfFits(manifest chunk.Manifest, limit uint64, get func(hashes []chunk.Hash, have func(chunk.Hash, []byte)) error) ([]byte, error) {
	if manifest.Size > limit {
		return nil, fmt.Errorf("%w: the value has %d bytes, the limit is %d", chunk.ErrMismatch, manifest.Size, limit)
	}
	var value []byte
	if err := headroom.Use(int64(manifest.Size), func() { value = make([]byte, 0, manifest.Size) }); err != nil {
		return nil, err
	}
	received := make(map[chunk.Hash][]byte, len(manifest.Chunks))
	var distinct []chunk.Hash
	for _, h := range manifest.Chunks {
		if _, known := received[h]; !known {
			received[h] = nil
			distinct = append(distinct, h)
		}
	}
	// Each chunk moves into the value as soon as those before it are there, so that the bytes are
	// in memory only once.
	missing := manifest.Chunks // the chunks that the value still lacks
	err := get(distinct, func(h chunk.Hash, b []byte) {
		received[h] = b
		for ; len(missing) > 0; missing = missing[1:] {
			next, offset := received[missing[0]], len(value)
			if next == nil || len(next) > cap(value)-offset {
				break
			}
			value = append(value, next...)
			received[missing[0]] = value[offset:] // a chunk can occur again, and b may be overwritten by then
		}
	})
	switch {
	case err != nil:
		return nil, err
	case len(missing) > 0:
		return nil, fmt.Errorf("%w: chunk %x is missing or too long", chunk.ErrMismatch, missing[0][:6])
	case len(value) != cap(value):
		return nil, fmt.Errorf("%w: the value has %d bytes, but its chunks have %d", chunk.ErrMismatch, manifest.Size, len(value))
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
