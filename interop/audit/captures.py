"""`sluice audit` on incomplete, rotated, compressed and WebSocket captures.

Usage: captures.py SLUICE [TEST...]. SLUICE_TEST_SEED and SLUICE_CASES vary the property test.
"""

import bz2
import gzip
import json
import lzma
import os
import random
import re
import sys

from traffic import BODY, CLIENT, SERVER, AuditTest, Connection, Link, Session, frame, pcap, pcapng, run_tests, websocket_frame


def conversation(off_by=-1, address='orders', body=BODY, **options):
    c = Connection(**options)
    link = Link(Session(c, first_id=0), address, CLIENT)
    link.grant(10)
    link.deliver(3, body)
    link.session.flow(CLIENT, off_by)
    return c.close()


def random_conversation(r, port):
    """Correct traffic that reuses channels and handles, with bodies that resemble the protocol."""
    c = Connection(port, websocket=r.random() < 0.3, mss=r.choice((23, 90, 1448, 1448)), idle_time_out=1500)
    bodies = [BODY, b'AMQP is a protocol', b'.AMQP\0\1\0\0' + BODY, b'\0\0\0\x08\2\0\0\0' + BODY, r.randbytes(200)]
    sessions, links = {}, {}
    for _ in range(r.randrange(5, 40)):
        channel, handle, action = r.randrange(2), r.randrange(2), r.random()
        if channel not in sessions:
            sessions[channel] = Session(c, channel, 4, r.choice((0, 2**32 - 3, r.getrandbits(32))))
            links[channel] = {}
        if handle not in links[channel]:
            links[channel][handle] = Link(sessions[channel], sender=r.randrange(2), handle=handle)
        link = links[channel][handle]
        if action < 0.1:
            for side in r.sample((CLIENT, SERVER), 2):
                link.session.send(side, 'end')
            del sessions[channel]
        elif action < 0.2:
            links[channel].pop(handle).detach()
        elif action < 0.3:
            c.idle(3)
        elif action < 0.5 and link.unsettled:
            link.settle()
        else:
            link.grant(2)
            link.deliver(body=r.choice(bodies), more=True)
            link.transfer(r.choice(bodies))
            link.deliver()
    return c.close()


class Captures(AuditTest):
    def assert_stale_flow(self, captures, *options, count=1, **more):
        found = self.findings(captures, *options, **more)
        self.assertEqual([f['rule'] for f in found], ['next-outgoing-id'] * count)
        return found[0]

    def test_missing_packets_never_cause_a_finding(self):
        r = random.Random(int(os.environ.get('SLUICE_TEST_SEED', '1')))
        packets = []
        for case in range(int(os.environ.get('SLUICE_CASES', '600'))):
            kept = random_conversation(r, 10000 + case)
            kept = kept[r.choice((0, r.randrange(16), r.randrange(len(kept)))) :]
            burst = r.randrange(len(kept))
            del kept[burst : burst + r.choice((0, 0, 5, 30))]
            loss = r.choices((0, 0.01, 0.05, 0.2, 0.5, 1), (2, 3, 3, 3, 2, 1), k=2)
            packets += [p for p in kept if r.random() >= loss[p.side]]
        for snap in 65535, 96:
            _, out, summary = self.audit(pcap(packets, snap), '--json', '--html', 'report.html')
            self.assertEqual(out.splitlines()[:5], [])
            checked = int(re.search(r'([\d,]+) frames\n$', summary)[1].replace(',', ''))
            self.assertGreater(checked, len(packets) / 10)

    def test_a_violation_is_found_whichever_handshake_packets_are_missing(self):
        for websocket in False, True:
            handshake = len(Connection(websocket=websocket).packets)
            masks = range(0, 2**handshake, 19 if websocket else 3)
            packets = [p for mask in masks for i, p in enumerate(conversation(port=10000 + mask, websocket=websocket)) if not mask >> i & 1]
            self.assert_stale_flow(pcap(packets), count=len(masks))

    def test_a_late_start_is_clean_with_a_remark(self):
        status, out, _ = self.audit(pcap(conversation(0)[9:]))
        self.assertEqual(status, 0)
        self.assertIn('begins before the capture', out)

    def test_a_gap_in_a_body_or_in_the_other_direction_hides_no_violation(self):
        for websocket in False, True:
            packets = conversation(body=b'x' * 5000, websocket=websocket)
            self.assert_stale_flow(pcap(packets, snap=256))
            self.assert_stale_flow(pcap(p for p in packets if p.side == CLIENT))

    def test_frames_in_a_body_are_not_checked_after_a_gap(self):
        packets = conversation(0, body=b'x' * 1500 + frame('close'))
        self.assertEqual(self.findings(pcap(p for p in packets if len(p.ip) < 1400)), [])

    def test_websocket_is_read_on_any_port(self):
        capture = pcap(conversation(websocket=True, server_port=8080, mss=50, body=bytes(70000)))
        self.assert_stale_flow(capture)
        self.assert_stale_flow(capture, '--port', '8080')

    def test_websocket_fragments_are_joined_around_control_frames(self):
        c = Connection(websocket=True)
        Session(c)
        flow = frame('flow', incoming_window=1, next_outgoing_id=99, outgoing_window=1)
        for data, first in (flow[:9], 0x02), (b'ping', 0x89), (flow[9:], 0x80):
            c.write(CLIENT, websocket_frame(CLIENT, data, first))
        self.assert_stale_flow(pcap(c.close()))

    def test_gzip_and_mixed_interfaces_give_the_same_finding(self):
        packets = conversation(body=random.Random(1).randbytes(50000))
        plain = pcap(packets)
        expected = self.assert_stale_flow(plain)
        members = gzip.compress(plain[:3]) + gzip.compress(plain[3:])
        for capture in gzip.compress(plain), members, pcapng(packets), gzip.compress(pcapng(packets, '>')):
            self.assertEqual(self.assert_stale_flow(capture), expected)
            self.assert_stale_flow([], '-', stdin=capture)

    def test_connections_continue_across_rotated_files(self):
        packets = conversation()
        found = self.assert_stale_flow([pcap([p]) for p in packets])
        self.assertEqual((found['file'], found['packet']), (f'run.pcap{len(packets) - 5}', 1))
        self.assert_stale_flow([pcap(packets[-5:]), gzip.compress(pcap(packets[:-5]))])

    def test_unrelated_files_are_audited_separately(self):
        for first in conversation(0), conversation(0)[:-4]:
            self.assertEqual(self.assert_stale_flow([pcap(first), pcap(conversation())])['connection'], 1)

    def test_unreadable_input_is_named_and_is_not_clean(self):
        good = conversation(0)
        deflated = Connection(websocket=True)
        deflated.write(CLIENT, websocket_frame(CLIENT, b'xyz', 0xC2))
        for capture, cause in (
            (b'', 'is empty'),
            (lzma.compress(pcap(good)), 'xzcat'),
            (bz2.compress(pcap(good)), 'bzcat'),
            (gzip.compress(pcap(good))[:-8] + bytes(8), 'damaged'),
            (pcapng(good) + b'\xff' * 20, 'invalid'),
            (pcap(deflated.packets), 'permessage-deflate'),
        ):
            status, out, errors = self.audit(capture)
            self.assertEqual(status, 2, cause)
            self.assertIn(cause, out + errors)

    def test_a_truncated_file_is_checked_up_to_its_end(self):
        for capture in pcap(conversation()), pcapng(conversation()), gzip.compress(pcap(conversation()), 0):
            self.assert_stale_flow(capture[:-15])

    def test_a_diagram_ends_at_the_faulty_frame_and_keeps_the_last_grant(self):
        c = Connection()
        link, other = Link(Session(c)), Session(c, 7)
        link.grant(100)
        for _ in range(100):
            link.deliver()
            link.settle()
        other.flow(SERVER)
        link.deliver(2)
        out = self.audit(pcap(c.close()))[1]
        self.assertIn('link-credit=100', out)
        self.assertRegex(out, r'\n>> .* \|<- transfer, channel 1 -+\|\n.*delivery-id=97 +\|\n\n')
        self.assertNotIn('channel 8', out)

    def test_a_stale_flow_is_shown_with_transfer_ids_and_its_offset(self):
        out = ' '.join(self.audit(pcap(conversation()))[1].split())
        self.assertIn('the flow is 1 behind', out)
        self.assertRegex(out, r'transfer-id=\d+')

    def test_rules_as_json_are_the_rules_as_text(self):
        rules = [json.loads(line) for line in self.audit([], '--rules', '--json')[1].splitlines()]
        self.assertEqual([[r['rule'], *r['section'].split(), r['severity'], *r['text'].split()] for r in rules],
                         [line.split() for line in self.audit([], '--rules', '--oneline')[1].splitlines()])
        self.assertIn('next-outgoing-id', [r['rule'] for r in rules])

    def test_output_fits_80_columns_and_peer_text_stays_text(self):
        text = '\x1b[2J\r\n\x9b\u202e' + 'long' * 100
        capture = pcap(conversation(address=text, container_id=text)[3:])
        for out in self.audit(capture)[1], self.audit([], '--rules')[1], self.audit(capture, '--json')[2]:
            self.assertIn('next-outgoing-id', out)
            self.assertNotIn('secret', out)
            self.assertEqual([line for line in out.split('\n') if len(line) > 80 or not line.isprintable()], [])


if __name__ == '__main__':
    sys.exit(run_tests())
