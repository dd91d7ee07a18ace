package present

import (
	"bytes"
	"image"
	"image/color"
	"image/draw"
	"image/gif"
	"image/jpeg"
	"image/png"
	"io"
	"testing"
)

func TestPictures(t *testing.T) {
	r, ink := image.Rect(1, 1, 4, 3), color.RGBA{200, 100, 50, 255}
	photo := image.NewNYCbCrA(r, image.YCbCrSubsampleRatio420)
	photo.Y[photo.YOffset(3, 2)], photo.Cb[photo.COffset(3, 2)], photo.A[photo.AOffset(3, 2)] = 120, 90, 255
	for _, original := range []image.Image{
		image.NewRGBA(r), image.NewNRGBA(r), image.NewRGBA64(r), image.NewNRGBA64(r), image.NewGray(r), image.NewGray16(r), image.NewCMYK(r),
		image.NewPaletted(r, color.Palette{color.Black, ink}), photo, &photo.YCbCr,
	} {
		if m, ok := original.(draw.Image); ok {
			m.Set(3, 2, ink)
		}
		out := Render(valueOf(t, original))
		got, err := png.Decode(bytes.NewReader(out.Image))
		if err != nil || color.RGBAModel.Convert(got.At(2, 1)) != color.RGBAModel.Convert(original.At(3, 2)) || out.Text != "picture, 3 × 2 pixels" {
			t.Errorf("%T: %s, %v, %v", original, out.Text, got, err)
		}
	}
	photo.Cr = photo.Cr[:len(photo.Cr)-1]
	if PictureOf(valueOf(t, photo)) != nil {
		t.Error("an image without its last pixel is a picture")
	}
}

func TestPictureFiles(t *testing.T) {
	m := image.NewGray(image.Rect(0, 0, 2, 2))
	for mediaType, encode := range map[string]func(io.Writer){
		"image/png":  func(w io.Writer) { png.Encode(w, m) },
		"image/jpeg": func(w io.Writer) { jpeg.Encode(w, m, nil) },
		"image/gif":  func(w io.Writer) { gif.Encode(w, m, nil) },
		"":           func(w io.Writer) { io.WriteString(w, "<svg/>") },
	} {
		var file bytes.Buffer
		encode(&file)
		if out := Render(valueOf(t, file.Bytes())); out.ImageType != mediaType || bytes.Equal(out.Image, file.Bytes()) != (mediaType != "") {
			t.Errorf("%q: %+v", mediaType, out)
		}
	}
}

func TestLargePicturesAreReduced(t *testing.T) {
	m := image.NewGray(image.Rect(0, 0, 2*MaxPictureSide, 3))
	m.Pix[0] = 200
	out := Render(valueOf(t, m))
	got, err := png.Decode(bytes.NewReader(out.Image))
	if err != nil || got.At(0, 0) != (color.RGBA{50, 50, 50, 255}) || out.Text != "picture, 3200 × 3 pixels, reduced to 1600 × 2" {
		t.Errorf("%s, %v", out.Text, err)
	}
}
