package payload

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/bundle"
	"farm/internal/chunk/transfer"
	"farm/internal/work/names"
	"farm/internal/work/resources"
	"farm/tasks/internal/conn"
)

// A request first goes to the farm without its files. Only if the farm answers that it lacks
// chunks does the Carrier upload the parcels, and repeat the request. Until that request refers to
// them, the chunks are unused: the farm limits their size, and removes them after some minutes.

// Limits of uploads.
const (
	// MaxUploads is how often a request sends its parcels. The farm removes the chunks of an upload
	// that has stalled for minutes, and the chunks of a task that is dropped.
	MaxUploads = 4
	// maxUploadWait is how long an upload waits while the unused chunks of others fill the farm's
	// limit. It is longer than the farm keeps those.
	maxUploadWait = 11 * time.Minute
	// largeParcel is the size in bytes from which the client asks whether the farm has a parcel,
	// before it reads the files a second time for the upload.
	largeParcel = 1 << 20
)

// Counts is tasks.Transfers, which describes the fields.
type Counts struct {
	Sent, ToSend           int64
	Waiting                string
	SavedFiles, SavedBytes int64
}

// Carrier moves the payload of one client. It is safe for concurrent use.
type Carrier struct {
	conn  *conn.Conn
	owner string // name under which the farm counts the unused chunks of this client
	// turn holds a token during an upload. Two large ones at once could fill the farm's limit for
	// unused chunks, so that neither ends.
	turn chan struct{}

	mu     sync.Mutex
	counts Counts
}

// NewCarrier returns the carrier of the client with a unique ID.
func NewCarrier(to *conn.Conn, id string) *Carrier {
	return &Carrier{conn: to, owner: "client-" + id, turn: make(chan struct{}, 1)}
}

// jobKey is the key of the context value that ForJob sets.
type jobKey struct{}

// ForJob returns a context whose uploads belong to a job. If they are interrupted, the removal of
// the job frees their space.
func ForJob(ctx context.Context, job string) context.Context {
	return context.WithValue(ctx, jobKey{}, job)
}

// ownerIn returns the name under which the farm counts the unused chunks of an upload.
func (c *Carrier) ownerIn(ctx context.Context) string {
	if job, ok := ctx.Value(jobKey{}).(string); ok {
		return names.JobUploader(job)
	}
	return c.owner
}

// Counts returns the present counts.
func (c *Carrier) Counts() Counts {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.counts
}

// CountSaved counts created files that the client has written.
func (c *Carrier) CountSaved(files, bytes int64) {
	c.updateCounts(func(counts *Counts) {
		counts.SavedFiles += files
		counts.SavedBytes += bytes
	})
}

func (c *Carrier) updateCounts(fn func(*Counts)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	fn(&c.counts)
}

// Meter counts the progress of a known number of bytes.
type Meter struct {
	carrier *Carrier
	left    int64
}

// Expect announces bytes that the caller will send. The caller must close the meter.
func (c *Carrier) Expect(bytes int64) *Meter {
	c.updateCounts(func(counts *Counts) { counts.ToSend += bytes })
	return &Meter{carrier: c, left: bytes}
}

// Add counts bytes that the farm has.
func (m *Meter) Add(bytes int64) {
	bytes = min(bytes, m.left)
	m.left -= bytes
	m.carrier.updateCounts(func(counts *Counts) { counts.Sent += bytes })
}

// Close withdraws the bytes that were not sent.
func (m *Meter) Close() {
	m.carrier.updateCounts(func(counts *Counts) { counts.ToSend -= m.left })
}

// Parcel is an executable or a bundle that a request refers to.
type Parcel struct {
	what     string // for errors
	Size     int64
	content  io.WriterTo   // can be written repeatedly; nil if only the farm has the value
	Manifest *api.Manifest // nil before the content was read

	List      *bundle.List // content, if that is a bundle
	cachePath string       // file that keeps the manifest, or empty
}

// ScanParcel returns the parcel of a bundle, without reading its files. If attributes is true, it
// uses bundle.ScanWithAttributes.
func ScanParcel(what string, sources []bundle.Source, attributes bool) (*Parcel, error) {
	scan := bundle.Scan
	if attributes {
		scan = bundle.ScanWithAttributes
	}
	list, err := scan(sources...)
	if err != nil {
		return nil, conn.Invalid(fmt.Errorf("%s: %w", what, err))
	}
	return &Parcel{what: what, Size: list.Size(), content: list, List: list, cachePath: manifestPath(list, time.Now())}, nil
}

// computeManifest sets the manifest.
func (p *Parcel) computeManifest(ctx context.Context) (err error) {
	p.Manifest, err = transfer.Describe(interruptible{ctx, p.content})
	if ctx.Err() != nil {
		return conn.ContextError(ctx)
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", p.what, err)
	}
	return nil
}

// interruptible is a content whose reading ends with a context.
type interruptible struct {
	ctx     context.Context
	content io.WriterTo
}

func (i interruptible) WriteTo(w io.Writer) (int64, error) {
	return i.content.WriteTo(writerFunc(func(b []byte) (int, error) {
		if err := i.ctx.Err(); err != nil {
			return 0, err
		}
		return w.Write(b)
	}))
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

// withParcels calls request, which refers to parcels. If the farm lacks one, withParcels uploads
// them and calls request again. So nothing is sent if the farm has it all, or refuses the request
// for another reason.
func (c *Carrier) withParcels(ctx context.Context, parcels []*Parcel, request func() error) error {
	for uploads := 0; ; uploads++ {
		err := request()
		switch {
		case len(parcels) == 0 || !conn.RefusedFor(err, api.Reason_MISSING_CHUNKS):
			return err
		case uploads == MaxUploads:
			return fmt.Errorf("%w: the farm has lost the uploaded files %d times before they were used, probably because the connection is too slow; %s",
				conn.ErrUnavailable, uploads, UseGrantedFolder)
		}
		progress := c.Expect(SizeOf(parcels))
		err = c.Upload(ctx, parcels, progress)
		progress.Close()
		if err != nil {
			return err
		}
	}
}

// SizeOf returns the size of some parcels together.
func SizeOf(parcels []*Parcel) (bytes int64) {
	for _, p := range parcels {
		bytes += p.Size
	}
	return bytes
}

// Upload sends the chunks that the farm lacks, and sets the manifests that are not known yet.
func (c *Carrier) Upload(ctx context.Context, parcels []*Parcel, progress *Meter) error {
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return conn.ContextError(ctx)
	}
	lacking, err := c.selectLacking(ctx, parcels, progress)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // ends the batch that is on its way after an error
	uploader := transfer.NewUploader(ctx, c.putChunks)
	uploader.Progress = progress.Add
	for _, p := range parcels {
		uploader.Keep(p.Manifest) // also the chunks of parcels that the farm has
	}
	for _, p := range lacking {
		m, err := uploader.Add(p.content)
		switch {
		case err != nil:
			return fmt.Errorf("send %s: %w", p.what, err)
		case p.Manifest == nil:
			p.Manifest = m
		case !proto.Equal(m, p.Manifest):
			forgetManifest(p)
			return fmt.Errorf("send %s: %w: the content has changed meanwhile; try again", p.what, conn.ErrConflict)
		}
	}
	if err := uploader.Flush(); err != nil {
		return fmt.Errorf("send files: %w", err)
	}
	return nil
}

// selectLacking leaves out the large parcels that the farm has. It returns an error if the others
// cannot fit.
func (c *Carrier) selectLacking(ctx context.Context, parcels []*Parcel, progress *Meter) (lacking []*Parcel, err error) {
	var missingTotal int64
	for _, p := range parcels {
		// The client cannot ask about a parcel without a manifest, and a small one is not worth it.
		if p.content != nil && (p.Manifest == nil || p.Size < largeParcel) {
			lacking = append(lacking, p)
			continue
		}
		switch missing, err := c.lackingBytes(ctx, p.Manifest); {
		case err != nil:
			return nil, err
		case missing == 0:
			progress.Add(p.Size)
		case p.content == nil: // only the farm has this parcel, so the client cannot send it
			if err := c.checkKept(ctx, p); err != nil {
				return nil, err
			}
			progress.Add(p.Size)
		default:
			lacking = append(lacking, p)
			missingTotal += missing
		}
	}
	return lacking, c.CheckSpace(ctx, missingTotal)
}

// checkKept returns ErrNotFound if the farm lacks a parcel that the client cannot send, such as the
// program of a schedule that the client has read from the farm. It reads the parcel, because a
// deposed leader can have wrongly reported chunks as missing.
func (c *Carrier) checkKept(ctx context.Context, p *Parcel) error {
	r := transfer.NewReader(ctx, c.conn.GetChunks, p.Manifest)
	defer r.Close()
	_, err := io.Copy(io.Discard, r)
	if errors.Is(err, chunk.ErrMismatch) {
		return fmt.Errorf("%w: the farm no longer has %s of the schedule", conn.ErrNotFound, p.what)
	}
	return err
}

// lackingBytes estimates how much of a value the farm lacks. The result is 0 only if it has all of
// it.
func (c *Carrier) lackingBytes(ctx context.Context, m *api.Manifest) (int64, error) {
	lacking := 0 // bytes of the hashes of the missing chunks
	for hashes := range slices.Chunk(m.Hashes, transfer.MaxHashes*chunk.HashBytes) {
		err := c.conn.WithChunkClient(ctx, func(ctx context.Context, client api.PartsClient) error {
			r, err := client.Offer(ctx, &api.OfferParts{Hashes: hashes})
			if r.GetError() != nil {
				return &transfer.RefusedError{Err: r.Error}
			}
			lacking += len(r.GetHashes()) // the answer has the hashes of the missing chunks
			return err
		})
		if err != nil {
			return 0, err
		}
	}
	// The share of the missing hashes stands for the share of the missing bytes.
	return int64(m.Size) * int64(lacking) / int64(max(len(m.Hashes), 1)), nil
}

// UseGrantedFolder is the remedy for files that are too large for the farm.
const UseGrantedFolder = "keep large data in a folder that the workers grant (farm worker --grant read:NAME=DIR), and ask for it with --use read:NAME or Grants"

// CheckSpace returns ErrLimit if the farm cannot store further files of this size.
func (c *Carrier) CheckSpace(ctx context.Context, bytes int64) error {
	if bytes == 0 {
		return nil
	}
	r, err := c.conn.Do(ctx, &api.Call{Op: &api.Call_Status{Status: &api.GetStatus{}}}, conn.ShortCall)
	switch status := r.GetStatus(); {
	case errors.Is(err, conn.ErrDenied): // a token with the role "call" cannot ask, and learns of a lack of space with its submission
		return nil
	case err != nil:
		return fmt.Errorf("status: %w", err)
	case status.GetFull() != "":
		return conn.ReplyError(&api.Error{Code: api.Code_LIMIT, Reason: api.Reason_NO_ROOM, Message: status.Full})
	case bytes > FileSpace(status):
		return fmt.Errorf("%w: the files need %s, but the farm has room for %s: drop finished tasks with files, or %s",
			conn.ErrLimit, resources.FormatSize(bytes), resources.FormatSize(FileSpace(status)), UseGrantedFolder)
	}
	return nil
}

// FileSpace returns the number of bytes that the farm can still store.
func FileSpace(s *api.Status) int64 { return int64(min(s.GetFileRoom(), math.MaxInt64)) }

// putChunks uploads chunks. It waits while the farm has no space for them, for example because of
// the unused chunks of other clients.
func (c *Carrier) putChunks(ctx context.Context, chunks []chunk.Chunk) error {
	defer c.updateCounts(func(counts *Counts) { counts.Waiting = "" })
	begun := time.Now()
	for try := 0; ; try++ {
		err := c.conn.WithChunkClient(ctx, func(ctx context.Context, client api.PartsClient) error {
			return transfer.Upload(ctx, client, c.ownerIn(ctx), chunks)
		})
		if !conn.RefusedFor(err, api.Reason_UPLOADS_FULL) || time.Since(begun) > maxUploadWait {
			return err
		}
		c.updateCounts(func(counts *Counts) { counts.Waiting = err.Error() })
		c.conn.BackOff(ctx, try)
	}
}

// MissingBytes estimates how many bytes of some parcels the farm lacks. It ignores small parcels.
func (c *Carrier) MissingBytes(ctx context.Context, parcels []*Parcel) (bytes int64, err error) {
	for _, p := range parcels {
		if p.Size < largeParcel {
			continue
		}
		n, err := c.lackingBytes(ctx, p.Manifest)
		if err != nil {
			return 0, err
		}
		bytes += n
	}
	return bytes, nil
}

// Do makes a call that refers to parcels.
func (c *Carrier) Do(ctx context.Context, call *api.Call, parcels []*Parcel) (r *api.Reply, err error) {
	err = c.withParcels(ctx, parcels, func() (err error) {
		// A long call if it waits for a result, or for loops to store their state before a
		// deployment.
		isLong := call.GetSubmit().GetWait() || call.GetDeploy() != nil
		r, err = c.conn.Do(ctx, proto.CloneOf(call), isLong)
		return err
	})
	return r, err
}

// DoAll is like Conn.DoAll for calls that refer to parcels. The callback can get several answers to
// one call, because an upload repeats all calls.
func (c *Carrier) DoAll(ctx context.Context, calls []*api.Call, parcels []*Parcel, each func(i int, r *api.Reply)) error {
	return c.withParcels(ctx, parcels, func() error {
		copies := make([]*api.Call, len(calls)) // the connection changes a call, and may still read an earlier one
		for i, call := range calls {
			copies[i] = proto.CloneOf(call)
		}
		return c.conn.DoAll(ctx, copies, each)
	})
}
