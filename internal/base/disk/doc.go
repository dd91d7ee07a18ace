// Package disk has what farm needs of files beyond package os: writes that survive a power failure,
// locks between processes, the owners of files, mounts, and small files in the user's cache.
//
// It knows no format of farm, and package tasks links it. The packages below it need large
// libraries (atomicfile, boltfile), or know the folders of farms (datafolder).
package disk
