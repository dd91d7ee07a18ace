// Package year tests that a farm can be left alone for a year. A small shop runs on three real
// nodes with 1 GiB each, while the test moves their clocks forward. The results must equal a model,
// and the memory and the disks of the nodes must level off.
//
// "make check" runs the test with small numbers. The nightly tests use the real numbers, which need
// 15 GB of disk, and add tests of farms whose memory is full.
package year
