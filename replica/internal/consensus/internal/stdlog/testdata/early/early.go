// Package early is a package of a program that sets up package log before Go initializes capnslog.
package early

import (
	"log"
	"strings"
)

// Output receives the log.
var Output strings.Builder

func init() {
	log.SetOutput(&Output)
	log.SetPrefix("shop: ")
	log.SetFlags(log.Lshortfile)
}
