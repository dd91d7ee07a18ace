package dashboard

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"image"
	"image/color"
	"image/png"
	"net/http"
	"strings"

	"farm/tasks"
)

// isPicture reports whether a value is an image of package image, or the bytes of an image file.
func isPicture(value json.RawMessage, goType string) bool {
	return pictureFile(value) != nil || decodeImage(value, goType) != nil
}

// pictureFile returns the bytes of a value if they are a PNG, JPEG or GIF file. It refuses SVG,
// which can contain scripts.
func pictureFile(value json.RawMessage) (file []byte) {
	for _, signature := range []string{`"iVBORw0KGg`, `"/9j/`, `"R0lGOD`} { // in base64
		if bytes.HasPrefix(value, []byte(signature)) && json.Unmarshal(value, &file) == nil && strings.HasPrefix(http.DetectContentType(file), "image/") {
			return file
		}
	}
	return nil
}

// pixels has the fields that the types of package image share.
type pixels struct {
	Pix     []byte
	Stride  int
	Rect    image.Rectangle
	Palette []struct {
		R, G, B, A uint16
		Y          *uint16
	}
}

// decodeImage returns the image that a value describes, or nil. A cell can set the fields to
// anything, so it checks that all pixels exist.
func decodeImage(value json.RawMessage, goType string) image.Image {
	var p pixels
	if !bytes.HasPrefix(value, []byte(`{"Pix":`)) || json.Unmarshal(value, &p) != nil {
		return nil
	}
	width, height := p.Rect.Dx(), p.Rect.Dy()
	if min(width, height, p.Stride) <= 0 || max(width, height, p.Stride) > MaxValueBytes {
		return nil
	}
	kind := strings.TrimPrefix(strings.TrimPrefix(goType, "*"), "image.")
	if p.Palette != nil {
		kind = "Paletted"
	} else if kind == "Image" || kind == "draw.Image" { // the JSON of an interface has no type
		kind = map[int]string{width: "Gray", 2 * width: "Gray16", 4 * width: "RGBA", 8 * width: "RGBA64"}[p.Stride]
	}
	picture, pixelBytes := p.as(kind, image.Rect(0, 0, width, height))
	if p.Stride < width*pixelBytes || len(p.Pix) < (height-1)*p.Stride+width*pixelBytes {
		return nil
	}
	return picture
}

func (p *pixels) as(kind string, r image.Rectangle) (picture image.Image, pixelBytes int) {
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
func (p *pixels) colors() color.Palette {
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

// servePicture sends a variable or the result of a task as an image.
func servePicture(w http.ResponseWriter, r *http.Request, v *visit) {
	ctx, cancel := context.WithTimeout(r.Context(), loadTimeout)
	defer cancel()
	file, err := loadPicture(ctx, v)
	if err != nil {
		http.Error(w, err.Error(), statusOf(err))
		return
	}
	w.Header().Set("Content-Type", http.DetectContentType(file))
	_, _ = w.Write(file) // an error means that the browser has left
}

func loadPicture(ctx context.Context, v *visit) ([]byte, error) {
	release, err := reserveValue(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	value, err := readValue(ctx, v)
	if err != nil {
		return nil, err
	}
	if file := pictureFile(value.JSON); file != nil {
		return file, nil
	}
	picture := decodeImage(value.JSON, value.Type)
	if picture == nil {
		return nil, fmt.Errorf("%w: the value is not an image", tasks.ErrInvalid)
	}
	var file bytes.Buffer
	err = (&png.Encoder{CompressionLevel: png.BestSpeed}).Encode(&file, picture)
	return file.Bytes(), err
}
