package repofile

import (
	"bytes"
	"compress/gzip"
	"crypto/aes"
	"crypto/cipher"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"io"
)

// ErrDamaged means that a file exists, but cannot be decrypted or decompressed.
var ErrDamaged = errors.New("the file is damaged, or was encrypted with another passphrase")

// An encrypted file consists of the header, a salt, and the gzip stream sealed with AES-256-GCM.
const (
	header   = "xpd-aes1"
	saltSize = 16
	// More iterations would protect nothing, because pgBackRest derives its own key from the same passphrase with a single hash.
	iterations = 4096
)

func newCipher(passphrase string, salt []byte) (cipher.AEAD, error) {
	key, err := pbkdf2.Key(sha256.New, passphrase, salt, iterations, 32)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// seal compresses content, and encrypts the result unless passphrase is empty.
func seal(content []byte, passphrase string) ([]byte, error) {
	var packed bytes.Buffer
	w, _ := gzip.NewWriterLevel(&packed, gzip.BestSpeed) // The level is valid.
	_, err := w.Write(content)
	if err = errors.Join(err, w.Close()); err != nil || passphrase == "" {
		return packed.Bytes(), err
	}
	salt := make([]byte, saltSize)
	_, _ = rand.Read(salt) // documented never to fail
	aead, err := newCipher(passphrase, salt)
	if err != nil {
		return nil, err
	}
	return aead.Seal(append([]byte(header), salt...), nil, packed.Bytes(), nil), nil //nolint:gosec // NewGCMWithRandomNonce generates the nonce.
}

// unseal reverses seal.
func unseal(stored []byte, passphrase string) ([]byte, error) {
	if passphrase != "" {
		rest, ok := bytes.CutPrefix(stored, []byte(header))
		if !ok || len(rest) < saltSize {
			return nil, ErrDamaged
		}
		aead, err := newCipher(passphrase, rest[:saltSize])
		if err != nil {
			return nil, err
		}
		if stored, err = aead.Open(nil, nil, rest[saltSize:], nil); err != nil {
			return nil, ErrDamaged
		}
	}
	r, err := gzip.NewReader(bytes.NewReader(stored))
	if err != nil {
		return nil, ErrDamaged
	}
	content, err := io.ReadAll(r)
	if err != nil {
		return nil, ErrDamaged
	}
	return content, nil
}
