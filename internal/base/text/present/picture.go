package present

import (
	"bytes"
	"encoding/json"
	"fmt"
	"image"
	"image/color"
	"image/png"
	"strings"
)

// This file recognizes pictures in values. A picture arrives as the bytes of a file, or as the JSON
// of a struct of package image, from which imageFields rebuilds the image.

// maxCoordinate limits the corners and strides of an image, so that no offset overflows.
const maxCoordinate = 1 << 28

// Picture is a value that is an image of package image, or the bytes of an image file.
type Picture struct {
	MediaType string // type of the result of File

	// A picture has either a file or an image.
	file     []byte
	image    image.Image
	original image.Point // size of the image, before any reduction
}

// PictureOf returns the picture in a value, or nil.
func PictureOf(v Value) *Picture {
	if p := pictureFile(v.JSON); p != nil {
		return p
	}
	// The JSON of an image begins with its field Pix, or with Y for an image.YCbCr.
	mayBeImage := bytes.HasPrefix(v.JSON, []byte(`{"Pix":`)) || bytes.HasPrefix(v.JSON, []byte(`{"Y":"`))
	var fields imageFields
	if !mayBeImage || json.Unmarshal(v.JSON, &fields) != nil {
		return nil
	}
	img := fields.image(v.Type)
	if img == nil {
		return nil
	}
	p := &Picture{MediaType: "image/png", image: img, original: img.Bounds().Size()}
	if fields.RasterOf != nil {
		p.original = *fields.RasterOf
	}
	return p
}

// File returns the picture as a file.
func (p *Picture) File() ([]byte, error) {
	if p.file != nil {
		return p.file, nil
	}
	var file bytes.Buffer
	err := (&png.Encoder{CompressionLevel: png.BestSpeed}).Encode(&file, p.image)
	return file.Bytes(), err
}

// pictureFile returns the bytes of a value if they are a PNG, JPEG or GIF file. It refuses SVG,
// which can contain scripts.
func pictureFile(value json.RawMessage) *Picture {
	// JSON has bytes in base64. The first characters tell whether decoding is worthwhile.
	for _, format := range []struct{ base64, signature, mediaType string }{
		{`"iVBORw0KGg`, "\x89PNG\r\n\x1a\n", "image/png"}, {`"/9j/`, "\xff\xd8\xff", "image/jpeg"},
		{`"R0lGOD`, "GIF87a", "image/gif"}, {`"R0lGOD`, "GIF89a", "image/gif"},
	} {
		var file []byte
		if bytes.HasPrefix(value, []byte(format.base64)) && json.Unmarshal(value, &file) == nil && bytes.HasPrefix(file, []byte(format.signature)) {
			return &Picture{MediaType: format.mediaType, file: file}
		}
	}
	return nil
}

// reduce averages squares of pixels, so that no side of the image exceeds limit.
func (p *Picture) reduce(limit int) {
	const channels = 4 // red, green, blue and alpha
	bounds := p.image.Bounds()
	factor := (max(bounds.Dx(), bounds.Dy()) + limit - 1) / limit
	if factor <= 1 {
		return
	}
	width, height := (bounds.Dx()+factor-1)/factor, (bounds.Dy()+factor-1)/factor
	small := image.NewRGBA(image.Rect(0, 0, width, height))
	for i := range width * height {
		corner := bounds.Min.Add(image.Pt(i%width, i/width).Mul(factor))
		square := image.Rectangle{corner, corner.Add(image.Pt(factor, factor))}.Intersect(bounds)
		var sums [channels]int64
		for y := square.Min.Y; y < square.Max.Y; y++ {
			for x := square.Min.X; x < square.Max.X; x++ {
				r, g, b, a := p.image.At(x, y).RGBA()
				sums = [channels]int64{sums[0] + int64(r), sums[1] + int64(g), sums[2] + int64(b), sums[3] + int64(a)}
			}
		}
		for channel, sum := range sums {
			mean := sum / int64(square.Dx()*square.Dy())
			small.Pix[channels*i+channel] = uint8(mean >> 8) // from 16 to 8 bits
		}
	}
	p.image = small
}

// description returns the size of the picture, and its reduction.
func (p *Picture) description() string {
	if p.file != nil {
		return fmt.Sprintf("picture, %s of %s", Plural(len(p.file), "byte"), p.MediaType)
	}
	text := fmt.Sprintf("picture, %d × %d pixels", p.original.X, p.original.Y)
	if size := p.image.Bounds().Size(); size != p.original {
		text += fmt.Sprintf(", reduced to %d × %d", size.X, size.Y)
	}
	return text
}

// imageFields has the fields of the types of package image.
type imageFields struct {
	Pix     []byte
	Stride  int
	Rect    image.Rectangle
	Palette []struct {
		R, G, B, A uint16
		Y          *uint16
	}

	Y, Cb, Cr, A              []byte
	YStride, CStride, AStride int
	SubsampleRatio            image.YCbCrSubsampleRatio

	RasterOf *image.Point // size of the original image, if Raster has sampled it
}

// image returns the image that the fields describe, or nil. A cell can set them to anything, so it
// checks that all pixels exist.
func (p *imageFields) image(goType string) image.Image {
	r := p.Rect
	rectIsValid := !r.Empty() && r.In(image.Rect(-maxCoordinate, -maxCoordinate, maxCoordinate, maxCoordinate))
	stridesAreValid := min(p.Stride, p.YStride, p.CStride, p.AStride) >= 0 && max(p.Stride, p.YStride, p.CStride, p.AStride) <= maxCoordinate
	if !rectIsValid || !stridesAreValid {
		return nil
	}
	if p.Y != nil {
		return p.yCbCr()
	}
	width, height := r.Dx(), r.Dy()
	kind := strings.TrimPrefix(strings.TrimPrefix(goType, "*"), "image.")
	switch {
	case p.RasterOf != nil:
		kind = "RGBA"
	case p.Palette != nil:
		kind = "Paletted"
	// The JSON of an interface has no type, so guess it from the bytes per pixel.
	case kind == "Image" || kind == "draw.Image":
		kind = map[int]string{width: "Gray", 2 * width: "Gray16", 4 * width: "RGBA", 8 * width: "RGBA64"}[p.Stride]
	}
	picture, pixelBytes := p.asImage(kind, image.Rect(0, 0, width, height))
	if p.Stride < width*pixelBytes || len(p.Pix) < (height-1)*p.Stride+width*pixelBytes {
		return nil
	}
	return picture
}

// yCbCr returns an image.YCbCr or image.NYCbCrA, or nil if pixels are missing.
func (p *imageFields) yCbCr() image.Image {
	img := image.YCbCr{Y: p.Y, Cb: p.Cb, Cr: p.Cr, YStride: p.YStride, CStride: p.CStride, SubsampleRatio: p.SubsampleRatio, Rect: p.Rect}
	x, y := p.Rect.Max.X-1, p.Rect.Max.Y-1 // the last pixel, which has the greatest offsets
	if p.YStride < p.Rect.Dx() || img.YOffset(x, y) >= len(p.Y) || img.COffset(x, y) >= min(len(p.Cb), len(p.Cr)) {
		return nil
	}
	if p.A == nil {
		return &img
	}
	if withAlpha := (&image.NYCbCrA{YCbCr: img, A: p.A, AStride: p.AStride}); withAlpha.AOffset(x, y) < len(p.A) {
		return withAlpha
	}
	return nil
}

// asImage returns the pixels as the type of package image that kind names, or nil for another name.
func (p *imageFields) asImage(kind string, r image.Rectangle) (picture image.Image, pixelBytes int) {
	switch kind {
	case "Gray", "Alpha":
		return &image.Gray{Pix: p.Pix, Stride: p.Stride, Rect: r}, 1
	case "Gray16", "Alpha16":
		return &image.Gray16{Pix: p.Pix, Stride: p.Stride, Rect: r}, 2
	case "RGBA":
		return &image.RGBA{Pix: p.Pix, Stride: p.Stride, Rect: r}, 4
	case "NRGBA":
		return &image.NRGBA{Pix: p.Pix, Stride: p.Stride, Rect: r}, 4
	case "CMYK":
		return &image.CMYK{Pix: p.Pix, Stride: p.Stride, Rect: r}, 4
	case "RGBA64":
		return &image.RGBA64{Pix: p.Pix, Stride: p.Stride, Rect: r}, 8
	case "NRGBA64":
		return &image.NRGBA64{Pix: p.Pix, Stride: p.Stride, Rect: r}, 8
	case "Paletted":
		return &image.Paletted{Pix: p.Pix, Stride: p.Stride, Rect: r, Palette: p.colors()}, 1
	}
	return nil, 0
}

// colors returns a color for each possible pixel.
func (p *imageFields) colors() color.Palette {
	level := func(v uint16) uint8 { // colors have 8 or 16 bits
		if v > 0xff {
			v >>= 8
		}
		return uint8(v)
	}
	palette := make(color.Palette, 256)
	for i := range palette {
		if i >= len(p.Palette) {
			palette[i] = color.Transparent
		} else if c := p.Palette[i]; c.Y != nil {
			palette[i] = color.Gray{Y: level(*c.Y)}
		} else {
			palette[i] = color.RGBA{R: level(c.R), G: level(c.G), B: level(c.B), A: level(c.A)}
		}
	}
	return palette
}
