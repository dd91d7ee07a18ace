package credential

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"

	"farm/internal/base/disk"
)

// maxPEMFile is the size of the largest file with certificates or a key, in bytes.
const maxPEMFile = 4 << 20

// ReadKeyPair reads a certificate and its key from PEM files, which may be pipes.
func ReadKeyPair(certificateFile, keyFile string) (*tls.Certificate, error) {
	certificate, err := disk.ReadFileOrPipe(certificateFile, maxPEMFile)
	if err != nil {
		return nil, err
	}
	key, err := disk.ReadFileOrPipe(keyFile, maxPEMFile)
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(certificate, key)
	if err != nil {
		return nil, err
	}
	return &pair, nil
}

// ReadRoots reads the certificates of authorities from a PEM file, which may be a pipe.
func ReadRoots(path string) (*x509.CertPool, error) {
	b, err := disk.ReadFileOrPipe(path, maxPEMFile)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(b) {
		return nil, fmt.Errorf("%s has no certificate in PEM form", path)
	}
	return roots, nil
}
