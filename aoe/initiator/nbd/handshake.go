package nbd

import (
	"encoding/binary"
	"strings"
)

// offer is the description of an export for clients.
type offer struct {
	name     string
	describe string
	size     int64
	flags    uint16
}

// handshake answers the options of one client, until it has chosen an export.
type handshake struct {
	names []string // of all exports
	// find returns an export by name, "" for the default one, or says why there is none. It may wait for the volume.
	find       func(name string) (*offer, string)
	noZeroes   bool
	structured bool
	mapped     string // the export for which base:allocation was selected
	chosen     *offer
}

// after is what follows an option.
type after int

const (
	afterMore     after = iota // the next option
	afterTransmit              // requests to the chosen export
	afterHangUp
)

// appendGreeting appends the server's first bytes.
func appendGreeting(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, magicServer)
	dst = binary.BigEndian.AppendUint64(dst, magicOption)
	return binary.BigEndian.AppendUint16(dst, flagFixedNewstyle|flagNoZeroes)
}

// clientFlags takes the client's answer to the greeting; false: it wants something that does not exist.
func (h *handshake) clientFlags(flags uint32) bool {
	h.noZeroes = flags&flagNoZeroes != 0
	return flags&^(flagFixedNewstyle|flagNoZeroes) == 0
}

func appendOption(dst []byte, option, kind uint32, data ...byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, magicAnswer)
	dst = binary.BigEndian.AppendUint32(dst, option)
	dst = binary.BigEndian.AppendUint32(dst, kind)
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(data)))
	return append(dst, data...)
}

// option appends the answer to an option.
func (h *handshake) option(dst []byte, option uint32, data []byte) ([]byte, after) {
	refuse := func(kind uint32, why string) ([]byte, after) {
		return appendOption(dst, option, kind, []byte(why)...), afterMore
	}
	switch option {
	case optExportName: // the old way: it has no answer that says no
		found, _ := h.find(string(data))
		if found == nil {
			return dst, afterHangUp
		}
		h.chosen = found
		dst = binary.BigEndian.AppendUint64(dst, uint64(found.size))
		dst = binary.BigEndian.AppendUint16(dst, found.flagsFor(h.structured))
		if !h.noZeroes {
			dst = append(dst, make([]byte, 124)...)
		}
		return dst, afterTransmit
	case optAbort:
		return appendOption(dst, option, repAck), afterHangUp
	case optList:
		if len(data) != 0 {
			return refuse(repInvalid, "LIST has no data")
		}
		for _, name := range h.names {
			one := binary.BigEndian.AppendUint32(nil, uint32(len(name)))
			dst = appendOption(dst, option, repServer, append(one, name...)...)
		}
		return appendOption(dst, option, repAck), afterMore
	case optStructured:
		if len(data) != 0 {
			return refuse(repInvalid, "STRUCTURED_REPLY has no data")
		}
		h.structured = true
		return appendOption(dst, option, repAck), afterMore
	case optListMeta, optSetMeta:
		return h.metaContext(dst, option, data), afterMore
	case optInfo, optGo:
		name, wanted, ok := parseInfo(data)
		if !ok {
			return refuse(repInvalid, "the option's lengths do not fit")
		}
		found, why := h.find(name)
		if found == nil {
			return refuse(repUnknown, why)
		}
		dst = found.appendInfo(dst, option, wanted, h.structured)
		if option == optInfo {
			return dst, afterMore
		}
		h.chosen = found
		return dst, afterTransmit
	}
	return refuse(repUnsup, "")
}

// parseInfo reads the data of INFO and GO: the name of an export, and what the client wants to know of it.
func parseInfo(data []byte) (name string, wanted []uint16, ok bool) {
	be := binary.BigEndian
	if len(data) < 6 {
		return "", nil, false
	}
	n := be.Uint32(data)
	if uint64(n) > uint64(len(data)-6) {
		return "", nil, false
	}
	name, data = string(data[4:4+n]), data[4+n:]
	if len(data) != 2+2*int(be.Uint16(data)) || strings.ContainsRune(name, 0) {
		return "", nil, false
	}
	for data = data[2:]; len(data) > 0; data = data[2:] {
		wanted = append(wanted, be.Uint16(data))
	}
	return name, wanted, true
}

// flagsFor are the transmission flags: not to split a read can only be asked for in the structured form.
func (o *offer) flagsFor(structured bool) uint16 {
	if structured {
		return o.flags | canDF
	}
	return o.flags
}

// appendInfo appends all that is known of an export. The block sizes are told to all clients, as they only advise.
func (o *offer) appendInfo(dst []byte, option uint32, wanted []uint16, structured bool) []byte {
	be := binary.BigEndian
	info := func(kind uint16, data []byte) {
		dst = appendOption(dst, option, repInfo, append(be.AppendUint16(nil, kind), data...)...)
	}
	info(infoExport, be.AppendUint16(be.AppendUint64(nil, uint64(o.size)), o.flagsFor(structured)))
	for _, w := range wanted {
		switch w {
		case infoName:
			info(infoName, []byte(o.name))
		case infoDescribe:
			info(infoDescribe, []byte(o.describe))
		}
	}
	info(infoBlock, be.AppendUint32(be.AppendUint32(be.AppendUint32(nil, blockMin), blockPreferred), requestMax))
	return appendOption(dst, option, repAck)
}
