package main

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"os"
	"strings"

	"golang.org/x/net/dns/dnsmessage"
)

// resolveFrom replaces the process's DNS server with one that answers from a hosts file.
func resolveFrom(path string) {
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go func() {
			defer server.Close()
			_ = answerQuery(server, path) // the lookup fails when the pipe closes
		}()
		return client, nil
	}}
}

// answerQuery serves one query of DNS over TCP.
func answerQuery(conn net.Conn, path string) error {
	var size uint16
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
		return err
	}
	query := make([]byte, size)
	if _, err := io.ReadFull(conn, query); err != nil {
		return err
	}
	var m dnsmessage.Message
	if err := m.Unpack(query); err != nil {
		return err
	}
	hosts, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	m.Response, m.Authoritative = true, true
	question := m.Questions[0]
	for line := range strings.Lines(string(hosts)) {
		if fields := strings.Fields(line); fields[1]+"." == question.Name.String() && question.Type == dnsmessage.TypeA {
			m.Answers = append(m.Answers, dnsmessage.Resource{
				Header: dnsmessage.ResourceHeader{Name: question.Name, Class: question.Class},
				Body:   &dnsmessage.AResource{A: netip.MustParseAddr(fields[0]).As4()},
			})
		}
	}
	response, err := m.Pack()
	if err != nil {
		return err
	}
	_, err = conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(response))), response...))
	return err
}
