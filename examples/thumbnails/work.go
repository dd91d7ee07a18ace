package main

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"image"
	"image/color"
	"image/png"
	"log"
	"os"
	"path/filepath"
	"time"

	"farm/tasks"
)

// Request is the input of the handler.
type Request struct {
	File string // path of a PNG file
	Out  string // folder for the thumbnail
	Side int    // length of the longer side in pixels
}

// Thumbnail is the result of the handler.
type Thumbnail struct {
	File          string
	Width, Height int
	Sum           string // hash of the pixels
}

// makeThumbnail declares the handler for the worker and the client.
var makeThumbnail = tasks.Declare[Request, Thumbnail]("thumbnail", tasks.Task{Retries: 3})

// handlers returns the handlers that this program offers to a farm.
func handlers() *tasks.Mux {
	mux := tasks.NewMux()
	mux.Use(timed)
	makeThumbnail.Handle(mux, thumbnail, tasks.StuckAfter(time.Minute))
	return mux
}

func work(ctx context.Context) error {
	c, err := tasks.Connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	return c.Serve(ctx, handlers(), tasks.WorkerOptions{Slots: 4, Labels: map[string]string{"pictures": "yes"}})
}

// timed logs the duration of each attempt.
func timed(next tasks.HandlerFunc) tasks.HandlerFunc {
	return func(ctx context.Context, in json.RawMessage) (json.RawMessage, error) {
		began := time.Now()
		out, err := next(ctx, in)
		a := tasks.FromContext(ctx)
		log.Printf("%s, attempt %d: %v, %v", a.Task, a.Number, time.Since(began).Round(time.Millisecond), err)
		return out, err
	}
}

// thumbnail makes a thumbnail. If a worker is lost, the task runs again and writes the same
// file again.
func thumbnail(ctx context.Context, r Request) (Thumbnail, error) {
	picture, err := read(r.File)
	if err != nil {
		return Thumbnail{}, err
	}
	small, err := shrink(ctx, picture, r.Side)
	if err != nil {
		return Thumbnail{}, err
	}
	t := Thumbnail{File: filepath.Join(r.Out, filepath.Base(r.File)), Width: small.Rect.Dx(), Height: small.Rect.Dy()}
	sum := sha256.Sum256(small.Pix)
	t.Sum = hex.EncodeToString(sum[:6])
	return t, write(t.File, small)
}

func read(file string) (image.Image, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err // a retry can help: the file may appear later
	}
	defer f.Close()
	picture, err := png.Decode(f)
	if err != nil {
		return nil, tasks.DoNotRetry(fmt.Errorf("%s is not a PNG picture: %w", filepath.Base(file), err))
	}
	return picture, nil
}

// write creates the file in one step, so that nobody reads an incomplete picture.
func write(file string, picture image.Image) error {
	f, err := os.CreateTemp(filepath.Dir(file), "*.part")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	if err := errors.Join(png.Encode(f, picture), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), file)
}

// shrink replaces each square of pixels by its mean color, and reports its progress.
func shrink(ctx context.Context, from image.Image, side int) (*image.RGBA, error) {
	b := from.Bounds()
	w, h := b.Dx(), b.Dy()
	if side < 1 || w < 1 || h < 1 {
		return nil, tasks.DoNotRetry(fmt.Errorf("a picture of %d by %d pixels cannot be reduced to %d pixels", w, h, side))
	}
	scale := max((max(w, h)+side-1)/side, 1)
	to := image.NewRGBA(image.Rect(0, 0, max(w/scale, 1), max(h/scale, 1)))
	for y := range to.Rect.Dy() {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		for x := range to.Rect.Dx() {
			to.Set(x, y, mean(from, image.Rect(x*scale, y*scale, (x+1)*scale, (y+1)*scale).Add(b.Min).Intersect(b)))
		}
		tasks.FromContext(ctx).Progress(int64(y+1), int64(to.Rect.Dy()), "rows")
	}
	return to, nil
}

func mean(from image.Image, area image.Rectangle) color.Color {
	var sum [4]uint64
	for y := area.Min.Y; y < area.Max.Y; y++ {
		for x := area.Min.X; x < area.Max.X; x++ {
			r, g, b, a := from.At(x, y).RGBA()
			for i, v := range [4]uint32{r, g, b, a} {
				sum[i] += uint64(v)
			}
		}
	}
	n := uint64(max(area.Dx()*area.Dy(), 1))
	return color.RGBA64{R: uint16(sum[0] / n), G: uint16(sum[1] / n), B: uint16(sum[2] / n), A: uint16(sum[3] / n)}
}
