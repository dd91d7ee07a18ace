package transfer

import (
	"context"
	"io"
	"time"

	"farm/internal/api"
	"farm/internal/chunk"
)

// Limits of the chunks that an Uploader passes on together, and of those that a Reader asks for
// together. An Uploader or a Reader holds two such batches at a time.
const (
	batchBytes  = maxInFlight * MessageBytes
	batchChunks = 1024
)

// Put uploads chunks, usually with Upload. The function itself must retry after an error.
type Put func(context.Context, []chunk.Chunk) error

// Uploader uploads values of any size with a few MiB of memory. Small values share their requests.
// While it makes progress, the farm keeps all its chunks. It is not safe for concurrent use. Create
// it with NewUploader.
type Uploader struct {
	// Progress can be nil. It gets the number of further bytes that the farm has, within Add and
	// Flush.
	Progress func(bytes int64)

	ctx     context.Context
	put     Put
	batch   []chunk.Chunk // the chunks that wait for the next call of put
	size    int64         // of batch
	sending int64         // size of the batch that is on its way; 0 if there is none
	sent    chan error    // gets the result for that batch
	err     error         // the first error of put

	earlier []chunk.Chunk // chunks of earlier batches and of Keep, without their bytes
	renewed time.Time     // when earlier was last offered
}

// NewUploader returns an Uploader that passes ctx to put. After an error of put, all its calls
// fail.
func NewUploader(ctx context.Context, put Put) *Uploader {
	return &Uploader{ctx: ctx, put: put, sent: make(chan error, 1), renewed: time.Now()}
}

// Add uploads the value that content writes, and returns its manifest. The farm has all its chunks
// only after Flush. A *bundle.List, an *os.File and a *bytes.Reader are such contents.
func (u *Uploader) Add(content io.WriterTo) (*api.Manifest, error) {
	return splitStream(content, u.AddChunks)
}

// Keep makes the farm keep a value that it already has, like those that are added.
func (u *Uploader) Keep(m *api.Manifest) {
	for i := range countChunks(m) {
		u.earlier = append(u.earlier, chunk.Chunk{Hash: hashAt(m, i)})
	}
}

// Describe returns the manifest that Add would return, without an upload.
func Describe(content io.WriterTo) (*api.Manifest, error) {
	return splitStream(content, func(...chunk.Chunk) error { return nil })
}

// AddChunks uploads chunks that are in memory. Their bytes must not change before Flush.
func (u *Uploader) AddChunks(chunks ...chunk.Chunk) error {
	for _, c := range chunks {
		u.batch = append(u.batch, c)
		u.size += int64(len(c.Bytes))
	}
	if u.size >= batchBytes || len(u.batch) >= batchChunks {
		u.send()
	}
	return u.err
}

// Flush returns when the farm has all values that were added. Further values can follow.
func (u *Uploader) Flush() error {
	u.send()
	u.wait()
	return u.err
}

// send waits until the previous batch has arrived, and then starts the upload of the present one.
func (u *Uploader) send() {
	u.wait()
	u.renew()
	if batch := u.batch; u.size > 0 && u.err == nil {
		u.sending = u.size
		go func() { u.sent <- u.put(u.ctx, batch) }()
		for _, c := range batch {
			u.earlier = append(u.earlier, chunk.Chunk{Hash: c.Hash})
		}
	}
	u.batch, u.size = nil, 0
}

// renew offers the hashes of the earlier chunks again after renewInterval, because the farm removes
// chunks that stay unused. The offer is not part of a batch, because put repeats a batch while the
// farm has no room. Uploads that wait for each other would then keep their chunks for ever.
func (u *Uploader) renew() {
	if u.err == nil && len(u.earlier) > 0 && time.Since(u.renewed) >= renewInterval {
		u.renewed = time.Now()
		u.err = u.put(u.ctx, u.earlier)
	}
}

// wait waits for the batch that is on its way, if there is one.
func (u *Uploader) wait() {
	if u.sending == 0 {
		return
	}
	u.err = <-u.sent
	if u.err == nil && u.Progress != nil {
		u.Progress(u.sending)
	}
	u.sending = 0
}
