package socket

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
	"math/big"
	"net"
	"os"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"
)

// pair is a TLS and its peer, a plain tls.Conn.
type pair struct {
	*testing.T
	near   *TLS
	far    *tls.Conn
	keyLog bytes.Buffer
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func serverConfig() *tls.Config {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	cert := tls.Certificate{Certificate: [][]byte{must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))}, PrivateKey: key}
	return &tls.Config{Certificates: []tls.Certificate{cert}}
}

func newPair(t *testing.T, version uint16) *pair {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	p := &pair{T: t}
	p.far = tls.Client(must(net.Dial("tcp", l.Addr().String())), &tls.Config{InsecureSkipVerify: true, MaxVersion: version, KeyLogWriter: &p.keyLog})
	p.near = Server(must(l.Accept()), serverConfig()).(*TLS)
	t.Cleanup(func() { p.near.Close(); p.far.NetConn().Close() })
	p.far.SetDeadline(time.Now().Add(time.Minute))
	p.near.SetDeadline(time.Now().Add(time.Minute))
	if n := p.near.SealNow([][]byte{{1}}); n != 0 {
		t.Fatal("took a byte before the handshake")
	}
	shaken := make(chan error)
	go func() { shaken <- p.far.Handshake() }()
	if err := errors.Join(p.near.Handshake(), <-shaken); err != nil {
		t.Fatal(err)
	}
	return p
}

func versions(t *testing.T, f func(*pair)) {
	for _, v := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		t.Run(tls.VersionName(v), func(t *testing.T) { f(newPair(t, v)) })
	}
}

func random(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}

// fill writes until the socket is full, and returns what was taken.
func (p *pair) fill() (taken []byte) {
	for b := random(1 << 20); !p.near.Pending(); {
		taken = append(taken, b[:p.near.SealNow(slices.Collect(slices.Chunk(b, 50_001)))]...)
	}
	return taken
}

// expect reads want from the peer, while the pending bytes are sent.
func (p *pair) expect(want []byte) {
	p.Helper()
	var writer sync.WaitGroup
	defer writer.Wait()
	writer.Go(func() { p.near.Write(nil) })
	got := make([]byte, len(want))
	if n, err := io.ReadFull(p.far, got); err != nil || !bytes.Equal(got, want) {
		p.Fatalf("the %d bytes read differ from the %d written: %v", n, len(want), err)
	}
}

func TestTLS_SurvivesAFullSocketAndATimeout(t *testing.T) {
	versions(t, func(p *pair) {
		var taken []byte
		p.near.SetWriteDeadline(time.Unix(1, 0))
		for err := error(nil); !errors.Is(err, os.ErrDeadlineExceeded); {
			taken = append(taken, p.fill()...)
			if _, err = p.near.WriteSome(nil); err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
				p.Fatal(err)
			}
		}
		if n, pending := p.near.SealNow([][]byte{{1}}), len(p.near.under.out.rest); n != 0 || pending > recordsSize {
			p.Fatalf("took %d more bytes with %d pending", n, pending)
		}
		p.near.SetWriteDeadline(time.Time{})
		p.expect(taken)
		if p.near.Pending() || p.near.under.out.buf != nil {
			p.Error("an idle connection has a buffer")
		}
	})
}

// The last bytes of a message must not wait for the next one, wherever records and buffers end.
func TestTLS_EchoesEverySize(t *testing.T) {
	versions(t, func(p *pair) {
		go func() {
			for i := 0; ; i++ {
				b := make([]byte, []int{512, 256 << 10, readAheadFrom, 1, 100_000}[i%5])
				if i%2 == 0 && p.near.Await(len(b)) != nil {
					return
				}
				n, err := p.near.Read(b)
				if err != nil {
					return
				}
				p.near.Write(b[:n])
			}
		}()
		for _, around := range []int{2, 16 << 10, 64 << 10, sealSize, recordsSize, sealMax} {
			for n := around - 1; n <= around+1; n++ {
				sent, got := random(n), make([]byte, n)
				go p.far.Write(sent)
				if _, err := io.ReadFull(p.far, got); err != nil || !bytes.Equal(got, sent) {
					p.Fatalf("%d bytes: %v", n, err)
				}
			}
		}
	})
}

func TestTLS_ReadTakesManyRecordsAndKeepsNoBuffer(t *testing.T) {
	versions(t, func(p *pair) {
		for range 20 {
			must(p.far.Write([]byte("record")))
		}
		b, reads := make([]byte, 64<<10), 0
		for left := 20 * len("record"); left > 0; reads++ {
			left -= must(p.near.Read(b))
		}
		p.near.SetReadDeadline(time.Now().Add(time.Millisecond))
		if _, err := p.near.Read(b); !errors.Is(err, os.ErrDeadlineExceeded) || p.near.under.in.buf != nil || reads >= 20 {
			p.Fatalf("after %d reads: %v, with a buffer: %t", reads, err, p.near.under.in.buf != nil)
		}
		p.near.SetReadDeadline(time.Time{})
		must(p.far.Write([]byte("last")))
		p.far.Close()
		if n, err := io.ReadFull(p.near, b); string(b[:n]) != "last" || !errors.Is(err, io.ErrUnexpectedEOF) {
			p.Errorf("read %q, %v", b[:n], err)
		}
	})
}

func TestTLS_CloseNotifies(t *testing.T) {
	versions(t, func(p *pair) {
		p.near.Close()
		if alert := must(io.ReadAll(p.far.NetConn())); len(alert) == 0 {
			p.Error("no record before the end")
		}
	})
}

func TestTLS_CloseEndsAWriteToAPeerThatDoesNotRead(t *testing.T) {
	p := newPair(t, tls.VersionTLS13)
	p.fill()
	if err := p.near.SetWriteDeadline(time.Time{}); err != nil { // only Close may end the write
		t.Fatal(err)
	}
	failed := make(chan error)
	go func() {
		_, err := p.near.Write(make([]byte, 32<<20))
		failed <- err
	}()
	p.near.Close()
	// Package tls lets the write deadline expire just before it closes the socket, and the write may see either.
	if err := <-failed; !errors.Is(err, net.ErrClosed) && !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the write ended with %v", err)
	}
}

// requestKeyUpdate sends a KeyUpdate and then text as the peer's first records. Package tls cannot start an update.
func (p *pair) requestKeyUpdate(text string) {
	if p.far.ConnectionState().CipherSuite != tls.TLS_AES_128_GCM_SHA256 {
		p.Skip("this machine prefers another cipher")
	}
	secret := must(hex.DecodeString(regexp.MustCompile(`CLIENT_TRAFFIC_SECRET_0 \w+ (\w+)`).FindStringSubmatch(p.keyLog.String())[1]))
	expand := func(label string, n int) []byte { // RFC 8446, section 7.1
		return must(hkdf.Expand(sha256.New, secret, string([]byte{0, byte(n), byte(6 + len(label))})+"tls13 "+label+"\x00", n))
	}
	for _, inner := range [][]byte{{24, 0, 0, 1, 1, 22}, append([]byte(text), 23)} {
		aead := must(cipher.NewGCM(must(aes.NewCipher(expand("key", 16)))))
		head := binary.BigEndian.AppendUint16([]byte{23, 3, 3}, uint16(len(inner)+aead.Overhead()))
		must(p.far.NetConn().Write(aead.Seal(slices.Clone(head), expand("iv", 12), inner, head)))
		secret = expand("traffic upd", sha256.Size)
	}
}

// The reply to a key update neither blocks the reader nor overtakes pending records.
func TestTLS_KeyUpdateWhileTheSocketIsFull(t *testing.T) {
	p := newPair(t, tls.VersionTLS13)
	taken := p.fill()
	p.requestKeyUpdate("new key")
	b := make([]byte, 100)
	if got := b[:must(p.near.Read(b))]; string(got) != "new key" {
		t.Fatalf("read %q", got)
	}
	p.expect(taken)
	must(p.near.Write([]byte("reply")))
	p.expect([]byte("reply"))
}

func TestTLS_LimitsUnreadReplies(t *testing.T) {
	p := newPair(t, tls.VersionTLS13)
	for range 1000 {
		if _, err := p.near.under.Write(make([]byte, 64<<10)); errors.Is(err, errUnreading) {
			return
		}
	}
	t.Errorf("%d bytes are pending", len(p.near.under.out.rest))
}

// The caller of Direct does not know of pending records, so they must leave without another write.
func TestDirect_SendsWhatItHasTakenWhenTheSocketWasFull(t *testing.T) {
	versions(t, func(p *pair) {
		direct, piece := DirectTo(p.near), random(50_000)
		var taken []byte
		for n := len(piece); n > 0; {
			n = direct.WriteNow([][]byte{piece})
			taken = append(taken, piece[:n]...)
		}
		got := make([]byte, len(taken))
		if n, err := io.ReadFull(p.far, got); err != nil || !bytes.Equal(got, taken) {
			p.Errorf("the %d bytes read differ from the %d taken: %v", n, len(taken), err)
		}
	})
}

func TestWriteAll_KeepsTheOrderOfEncryptedBuffers(t *testing.T) {
	versions(t, func(p *pair) {
		buffers := net.Buffers{nil, random(13), random(3 * sealMax), nil, random(sealSize), random(1)}
		want := slices.Concat(buffers...)
		written := make(chan error, 1)
		go func() { written <- WriteAll(p.near, &buffers) }()
		p.expect(want)
		if err := <-written; err != nil {
			p.Error(err)
		}
	})
}
