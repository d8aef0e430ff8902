package kafka

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/xpd-platform/xpd/internal/remote"
	"github.com/xpd-platform/xpd/pipeline"
)

var (
	brokerName = regexp.MustCompile(`^([A-Za-z0-9][A-Za-z0-9._-]*|\[[0-9A-Fa-f:.]+\])(:[0-9]{1,5})?$`)
	topicName  = regexp.MustCompile(`^[A-Za-z0-9._-]{1,249}$`)
)

// address is kafka://HOST:PORT[,…]/TOPIC[?tls=on|off&sasl=MECHANISM&compression=CODEC], with its defaults.
type address struct {
	brokers []string
	topic   string
	tls     bool
	sasl    string // the SASL mechanism; empty means no SASL
	codec   kgo.CompressionCodec
}

func parseAddress(s pipeline.Sink, keys pipeline.Keys) (address, error) {
	rest, query, _ := strings.Cut(strings.TrimPrefix(s.To, "kafka://"), "?")
	brokers, topic, _ := strings.Cut(rest, "/")
	a := address{brokers: strings.Split(brokers, ","), topic: strings.TrimSuffix(topic, "/")}
	for i, b := range a.brokers {
		if a.brokers[i] = strings.TrimSpace(b); !brokerName.MatchString(a.brokers[i]) {
			return a, fmt.Errorf("to: must have the form kafka://HOST:PORT/TOPIC, with commas between brokers; put a user name in the credentials file as %s",
				s.KeyName("user"))
		}
	}
	if !topicName.MatchString(a.topic) {
		return a, errors.New("to: must have the form kafka://HOST:PORT/TOPIC, with a topic of letters, digits, dots, dashes and underscores")
	}
	options, err := remote.Options(query, "tls", "sasl", "compression")
	if err != nil {
		return a, fmt.Errorf("to: %w", err)
	}
	if user, password := keys("user"), keys("password"); user != "" || password != "" || options.Has("sasl") {
		if user == "" || password == "" {
			return a, fmt.Errorf("SASL requires a user and a password: add %s = … and %s = … to each host's credentials file", s.KeyName("user"), s.KeyName("password"))
		}
		a.sasl = cmp.Or(strings.ToLower(options.Get("sasl")), "scram-sha-512")
	}
	codecs := map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}
	var known bool
	if a.codec, known = codecs[cmp.Or(options.Get("compression"), "snappy")]; !known {
		return a, errors.New("to: the compression option must be none, gzip, snappy, lz4 or zstd")
	}
	switch options.Get("tls") {
	case "":
		a.tls = s.CA != "" || a.sasl != "" // send a password in plain text only with an explicit tls=off
	case "on", "true":
		a.tls = true
	case "off", "false":
	default:
		return a, errors.New("to: the tls option must be tls=on or tls=off")
	}
	return a, nil
}

// clientOptions returns the options with which a client connects to the brokers and authenticates.
func (a address) clientOptions(ca string, keys pipeline.Keys) ([]kgo.Opt, error) {
	options := []kgo.Opt{kgo.SeedBrokers(a.brokers...)}
	if a.tls {
		c, err := remote.TLS(ca)
		if err != nil {
			return nil, err
		}
		options = append(options, kgo.DialTLSConfig(c))
	}
	user, password := keys("user"), keys("password")
	switch a.sasl {
	case "":
		return options, nil
	case "plain":
		return append(options, kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism())), nil
	case "scram-sha-256":
		return append(options, kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha256Mechanism())), nil
	case "scram-sha-512":
		return append(options, kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism())), nil
	}
	return nil, errors.New("to: the sasl option must be " + mechanisms)
}

// mechanisms lists the supported values of the sasl option, for error messages.
const mechanisms = "sasl=plain, sasl=scram-sha-256 or sasl=scram-sha-512"
