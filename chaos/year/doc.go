// Package year tests that a farm can be left alone for a year. A small shop runs on three real nodes
// with 1 GiB each, while the test moves their clocks forward. The results must equal a model, and the
// memory and the disks of the nodes must level off.
//
// By default the test runs with small numbers. The flag -year.full selects the real ones, and adds a
// test of farms whose memory is full.
package year
