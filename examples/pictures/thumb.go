package main

import (
	"bytes"
	"fmt"
	"image"
	"image/color"
	"image/jpeg"
	"os"
	"path/filepath"
	"strings"
)

// thumbSide is the length of the longer side of a thumbnail, in pixels.
const thumbSide = 64

// Thumb reads a picture, and writes its thumbnail beside it as NAME.small.jpg.
func Thumb(path string) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	picture, err := jpeg.Decode(bytes.NewReader(data))
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return save(strings.TrimSuffix(path, filepath.Ext(path))+".small.jpg", shrink(picture))
}

// shrink gives each pixel of a thumbnail the mean colour of the square that it covers.
func shrink(picture image.Image) image.Image {
	all := picture.Bounds()
	side := (max(all.Dx(), all.Dy()) + thumbSide - 1) / thumbSide
	small := image.NewRGBA(image.Rect(0, 0, (all.Dx()+side-1)/side, (all.Dy()+side-1)/side))
	for y := range small.Rect.Dy() {
		for x := range small.Rect.Dx() {
			square := image.Rect(x*side, y*side, (x+1)*side, (y+1)*side).Add(all.Min)
			small.Set(x, y, mean(picture, square.Intersect(all)))
		}
	}
	return small
}

func mean(picture image.Image, area image.Rectangle) color.Color {
	var red, green, blue uint64
	for y := area.Min.Y; y < area.Max.Y; y++ {
		for x := area.Min.X; x < area.Max.X; x++ {
			r, g, b, _ := picture.At(x, y).RGBA()
			red, green, blue = red+uint64(r), green+uint64(g), blue+uint64(b)
		}
	}
	n := uint64(area.Dx() * area.Dy())
	return color.RGBA64{R: uint16(red / n), G: uint16(green / n), B: uint16(blue / n), A: 0xffff}
}

// save writes a picture as a JPEG file, and creates its folder.
func save(path string, picture image.Image) error {
	var data bytes.Buffer
	if err := jpeg.Encode(&data, picture, nil); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
		return err
	}
	return os.WriteFile(path, data.Bytes(), 0o666)
}
