// This file frames ricci's messages, which are XML documents without a length or a separator, and bounds their size.
// "The original" is the ricci of RHEL 6.

package ricci

import (
	"bufio"
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform/sizelimit"
)

// ErrLimit is an answer that goes beyond what a console keeps in memory.
var ErrLimit = fmt.Errorf("the message is %w", sizelimit.ErrExceeded)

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

// Receive reads the next document, which must be within limit, and returns its root.
// The error is io.EOF if the peer ended the connection between two documents.
func (c *Conn) Receive(limit sizelimit.Limit) (*xmldoc.Element, error) {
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
	e, err := c.Receive(sizelimit.RicciMessage)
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
	text  []byte          // what has been read
	limit sizelimit.Limit // for text
	marks int             // counts the characters that each make the parser allocate: <, = and line ends
}

func (m *message) ReadByte() (byte, error) {
	if err := m.limit.Check(len(m.text) + 1); err != nil {
		return 0, err
	}
	b, err := m.r.ReadByte()
	switch b {
	case '<', '=', '\n':
		m.marks++
		if err := sizelimit.RicciMarks.Check(m.marks); err != nil {
			return 0, err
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
			err := cmp.Or(sizelimit.XMLDepth.Check(depth), sizelimit.RicciElements.Check(elements),
				sizelimit.XMLAttributes.Check(len(t.Attr)))
			if err != nil {
				return err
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
