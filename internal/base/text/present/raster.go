package present

import (
	"strconv"
	"strings"
)

// rasterSource is a Go expression that reads the image EXPR through its methods. It imports
// nothing, and takes every k-th pixel of a large image, so that no side exceeds SIDE. GUARD is the
// place for a check against nil. Raster replaces these three words.
const rasterSource = `func() (out *struct{Pix []uint8; Stride int; Rect struct{Max struct{X, Y int}}; RasterOf struct{X, Y int}}) {
	__m := EXPR
	GUARD
	b := __m.Bounds()
	out = &struct{Pix []uint8; Stride int; Rect struct{Max struct{X, Y int}}; RasterOf struct{X, Y int}}{}
	out.RasterOf.X, out.RasterOf.Y = b.Dx(), b.Dy()
	if b.Empty() { return }
	k := (b.Dx()-1)/SIDE + 1
	if b.Dy() > b.Dx() { k = (b.Dy()-1)/SIDE + 1 }
	w, h := (b.Dx()-1)/k+1, (b.Dy()-1)/k+1
	out.Pix, out.Stride, out.Rect.Max.X, out.Rect.Max.Y = make([]uint8, 4*w*h), 4*w, w, h
	for i := 0; i < w*h; i++ {
		red, green, blue, alpha := __m.At(b.Min.X+i%w*k, b.Min.Y+i/w*k).RGBA()
		out.Pix[4*i], out.Pix[4*i+1], out.Pix[4*i+2], out.Pix[4*i+3] = uint8(red>>8), uint8(green>>8), uint8(blue>>8), uint8(alpha>>8)
	}
	return
}()`

// Raster returns a Go expression for the pixels of expr, which is an expression for any
// image.Image. PictureOf accepts its value. This serves images that compute their pixels, or whose
// type the JSON does not show. The result has as many lines as expr. A nil interface gives nil.
func Raster(expr string, isInterface bool) string {
	guard := ""
	if isInterface {
		guard = "if __m == nil { return }"
	}
	// Join the source into one line, and rename "out" so that it cannot hide a variable in expr.
	source := strings.NewReplacer("{\n", "{", "\n", ";", "\t", "", "GUARD", guard, "SIDE", strconv.Itoa(MaxPictureSide), "out", "__out").Replace(rasterSource)
	return strings.Replace(source, "EXPR", expr, 1)
}
