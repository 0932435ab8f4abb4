// This file frames ricci's messages, which are XML documents without a length or a separator, and bounds their size.
// "The original" is the ricci of RHEL 6.

package ricci

import (
	"bufio"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Limits for what a peer sends. Our choice: the original had none, and a large
// cluster.conf overflowed its stack.
const (
	// MaxMessage is the largest document in bytes, MaxFirst that of a client that
	// has not authenticated.
	MaxMessage = 8 << 20
	MaxFirst   = 64 << 10
	// MaxDepth is the nesting of elements, MaxElements their number, MaxAttrs the
	// number of attributes of one.
	MaxDepth    = 64
	MaxElements = 20000
	MaxAttrs    = 256
	// maxMarks counts the characters that each make the parser allocate: <, = and line ends.
	maxMarks = 10 * MaxElements
)

// ErrLimit is a document that goes beyond one of the limits.
var ErrLimit = errors.New("the message is too large")

// Conn is a connection with one document after the other, in both directions,
// and nothing between them: a message ends where its root element does. It is
// not safe for concurrent use.
type Conn struct {
	w io.Writer
	r *bufio.Reader
}

// NewConn returns a Conn that reads and writes rw.
func NewConn(rw io.ReadWriter) *Conn { return &Conn{w: rw, r: bufio.NewReader(rw)} }

// Send writes a document with the root e, which it does not change.
func (c *Conn) Send(e *xmldoc.Element) error {
	_, err := c.w.Write(xmldoc.New("", e.Clone()).Bytes())
	return err
}

// Receive reads the next document, of at most limit bytes, and returns its root.
// The error is io.EOF if the peer ended the connection between two documents.
func (c *Conn) Receive(limit int) (*xmldoc.Element, error) {
	// Skip the white space after the last document, so that the end of the connection here is a plain io.EOF.
	for {
		b, err := c.r.ReadByte()
		if err != nil {
			return nil, err
		}
		if !strings.ContainsRune(" \t\r\n", rune(b)) {
			_ = c.r.UnreadByte() // It cannot fail right after ReadByte.
			break
		}
	}
	msg := &message{r: c.r, limit: limit}
	if err := msg.read(); err != nil {
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return nil, fmt.Errorf("read a message: %w", err)
	}
	doc, err := xmldoc.Parse("message", msg.text)
	if err != nil {
		return nil, err
	}
	return doc.Root, nil
}

// Hello reads the server's greeting. An answer has the same form, so Do uses it too.
func (c *Conn) Hello() (*Answer, error) {
	e, err := c.Receive(MaxMessage)
	if err != nil {
		return nil, err
	}
	return ParseAnswer(e)
}

// Do sends a request and reads the answer. An answer whose Code is not OK is
// returned with that as the error.
func (c *Conn) Do(r *Request) (*Answer, error) {
	if err := c.Send(r.Element()); err != nil {
		return nil, err
	}
	a, err := c.Hello()
	if err == nil && a.Code != OK {
		err = a.Code
	}
	return a, err
}

// message reads one document and not a byte more: encoding/xml takes single
// bytes from an io.ByteReader.
type message struct {
	r     *bufio.Reader
	text  []byte // what has been read
	limit int    // the most bytes that text may have
	marks int    // counts toward maxMarks
}

func (m *message) ReadByte() (byte, error) {
	if len(m.text) >= m.limit {
		return 0, fmt.Errorf("%w: more than %d bytes", ErrLimit, m.limit)
	}
	b, err := m.r.ReadByte()
	switch b {
	case '<', '=', '\n':
		m.marks++
		if m.marks > maxMarks {
			return 0, fmt.Errorf("%w: more than %d tags, attributes and lines", ErrLimit, maxMarks)
		}
	}
	if err == nil {
		m.text = append(m.text, b)
	}
	return b, err
}

// Read exists only because xml.NewDecoder takes an io.Reader. The decoder calls ReadByte instead.
func (m *message) Read([]byte) (int, error) { return 0, errors.ErrUnsupported }

// read collects the bytes up to the end of the root element in m.text, and checks the limits. It builds no tree.
func (m *message) read() error {
	dec := xml.NewDecoder(m)
	for depth, elements := 0, 0; ; {
		token, err := dec.RawToken()
		if syntax, ok := errors.AsType[*xml.SyntaxError](err); ok {
			syntax.Msg = xmldoc.Fault(syntax) // This drops quoted input, which may be part of a password.
		}
		if err != nil {
			return err
		}
		switch t := token.(type) {
		case xml.StartElement:
			depth++
			elements++
			tooLarge := depth > MaxDepth || elements > MaxElements || len(t.Attr) > MaxAttrs
			if tooLarge {
				return fmt.Errorf("%w: at most %d elements, nested %d deep, with %d attributes each",
					ErrLimit, MaxElements, MaxDepth, MaxAttrs)
			}
		case xml.EndElement:
			depth--
			if depth <= 0 {
				return nil
			}
		case xml.Directive:
			return errors.New("document types and entities are refused")
		}
	}
}
