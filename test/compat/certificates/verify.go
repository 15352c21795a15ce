// Reads a JSON list of chains, and prints Go's verdict on each: an empty string, or the error.
package main

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"errors"
	"os"
	"time"
)

type chain struct {
	Sent  [][]byte
	Root  []byte
	Usage string
	Host  string
	NowMs int64
}

func verify(c chain) error {
	options := x509.VerifyOptions{
		Roots:         x509.NewCertPool(),
		Intermediates: x509.NewCertPool(),
		DNSName:       c.Host,
		CurrentTime:   time.UnixMilli(c.NowMs),
	}
	if c.Usage == "client" {
		options.KeyUsages = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	}
	var all []*x509.Certificate
	for _, der := range append(c.Sent, c.Root) {
		one, err := x509.ParseCertificate(der)
		if err != nil {
			return err
		}
		if key, ok := one.PublicKey.(*rsa.PublicKey); ok && key.N.BitLen() > 8192 {
			return errors.New("crypto/tls refuses a key of this size")
		}
		all = append(all, one)
	}
	options.Roots.AddCert(all[len(all)-1])
	for _, one := range all[1 : len(all)-1] {
		options.Intermediates.AddCert(one)
	}
	if _, err := all[0].Verify(options); err != nil {
		return err
	}
	if !signsHandshakes(all[0].PublicKey) {
		return errors.New("crypto/tls cannot use this key")
	}
	return nil
}

func signsHandshakes(key any) bool {
	switch key := key.(type) {
	case *rsa.PublicKey:
		return key.N.BitLen() >= 1024 && key.E >= 3 && key.E < 1<<31
	case *ecdsa.PublicKey:
		return key.Params().BitSize >= 256
	case ed25519.PublicKey:
		return true
	}
	return false
}

func main() {
	var chains []chain
	if err := json.NewDecoder(os.Stdin).Decode(&chains); err != nil {
		panic(err)
	}
	verdicts := make([]string, len(chains))
	for i, c := range chains {
		if err := verify(c); err != nil {
			verdicts[i] = err.Error()
		}
	}
	if err := json.NewEncoder(os.Stdout).Encode(verdicts); err != nil {
		panic(err)
	}
}
