package secure

import (
	"bytes"
	"encoding/binary"
	"slices"
	"unicode/utf16"
	"unicode/utf8"
)

const byteOrderMark = '\uFEFF'

// DecodeText returns the content of a text file as UTF-8 without a leading byte order mark. It
// decodes UTF-16 and UTF-32 that begin with a byte order mark or with two ASCII characters. Line
// endings and all other bytes are unchanged. The result may share memory with b.
func DecodeText(b []byte) []byte {
	// In every form that is recognized, the first two bytes have a zero or half of a mark.
	if len(b) >= 2 && (b[0] == 0 || b[1] == 0 || b[0] >= 0xfe) {
		for _, decode := range []func([]byte, binary.ByteOrder) []rune{decodeUTF32, decodeUTF16} {
			for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
				if text := decode(b, order); looksLikeText(text) {
					return bytes.TrimLeft([]byte(string(text)), string(byteOrderMark))
				}
			}
		}
	}
	return bytes.TrimLeft(b, string(byteOrderMark))
}

func looksLikeText(text []rune) bool {
	if len(text) == 0 || slices.Contains(text, 0) {
		return false
	}
	return text[0] == byteOrderMark || len(text) >= 2 && max(text[0], text[1]) < utf8.RuneSelf
}

// decodeUTF16 returns nil unless b is valid UTF-16.
func decodeUTF16(b []byte, order binary.ByteOrder) []rune {
	if len(b)%2 != 0 {
		return nil
	}
	var units []uint16
	for unit := range slices.Chunk(b, 2) {
		units = append(units, order.Uint16(unit))
	}
	text := utf16.Decode(units)
	if !slices.Equal(utf16.Encode(text), units) { // Decode has replaced an unpaired surrogate.
		return nil
	}
	return text
}

// decodeUTF32 returns nil unless b is valid UTF-32.
func decodeUTF32(b []byte, order binary.ByteOrder) []rune {
	var text []rune
	for unit := range slices.Chunk(b, 4) {
		if len(unit) < 4 || !utf8.ValidRune(rune(order.Uint32(unit))) {
			return nil
		}
		text = append(text, rune(order.Uint32(unit)))
	}
	return text
}

// unixLines replaces the line endings CRLF and CR with LF.
func unixLines(text []byte) []byte {
	return bytes.ReplaceAll(bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")), []byte("\r"), []byte("\n"))
}
