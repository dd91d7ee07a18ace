// Command pictures draws pictures into the current folder. Its function Thumb makes a thumbnail.
package main

import (
	"flag"
	"fmt"
	"image"
	"image/color"
	"log"
	"math"
)

func main() {
	count := flag.Int("count", 200, "number of pictures")
	flag.Parse()
	for n := range *count {
		if err := save(fmt.Sprintf("album%d/%03d.jpg", n%4, n), rings(n)); err != nil {
			log.Fatal(err)
		}
	}
	fmt.Println("drew", *count, "pictures")
}

// rings returns a picture of rings, whose centre and colour depend on n.
func rings(n int) image.Image {
	picture := image.NewRGBA(image.Rect(0, 0, 320, 240))
	for y := range picture.Rect.Dy() {
		for x := range picture.Rect.Dx() {
			wave := uint8(127.5 + 127.5*math.Sin(math.Hypot(float64(x-n%320), float64(y-120))/12))
			picture.SetRGBA(x, y, color.RGBA{R: wave, G: uint8(n * 37), B: 255 - wave, A: 255})
		}
	}
	return picture
}
