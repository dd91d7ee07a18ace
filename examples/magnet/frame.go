package main

import (
	"bytes"
	"fmt"
	"image"
	"image/color"
	"image/png"
	"math"
	"math/cmplx"
	"os"
)

// frameEvery is the number of rounds between two frames. A round that creates a file is stored.
const frameEvery = 100

// colours returns the direction of each arrow as a position on the colour wheel.
func colours(rows []Row) (wheel []byte) {
	for y := range rows {
		for _, m := range &rows[y] {
			wheel = append(wheel, byte((cmplx.Phase(m)/math.Pi+1)*127.5))
		}
	}
	return wheel
}

// writeFrame writes the colours of the film as a PNG file.
func writeFrame(round int, wheel []byte) error {
	frame := image.NewPaletted(image.Rect(0, 0, width, height), nil)
	copy(frame.Pix, wheel)
	for i := range 256 {
		shade := func(shift float64) uint8 { return uint8(140 + 110*math.Cos(float64(i)*math.Pi/128+shift)) }
		frame.Palette = append(frame.Palette, color.RGBA{R: shade(0), G: shade(0.9), B: shade(1.8), A: 255})
	}
	var file bytes.Buffer
	if err := png.Encode(&file, frame); err != nil {
		return err
	}
	return os.WriteFile(fmt.Sprintf("%04d.png", round), file.Bytes(), 0o644)
}
