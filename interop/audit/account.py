"""What `sluice audit` says about errors, stalls, outcomes and input that it cannot read. Usage: account.py SLUICE [TEST...]"""

import html
import json
import re
import sys

from traffic import ACCEPTED, ACK, CLIENT, FIN, RST, SERVER, SYN, AuditTest, Connection, Described, Link, Session, frame, pcap, run_tests, sym

PROXY_HEADERS = (b'PROXY TCP4 10.0.0.9 10.0.0.2 50000 5672\r\n', b'PROXY UNKNOWN\r\n',
                 b'\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c' + bytes(12), b'\r\n\r\n\0\r\nQUIT\n\x20\0\0\0')
OTHER_PROTOCOLS = (('Artemis Core', b'ARTEMIS\0\0\0\x38'), ('OpenWire', b'\0\0\1\x60\1ActiveMQ\0\0\0\x0c'), ('STOMP', b'CONNECT\naccept-version:1.2\n'),
                   ('MQTT', b'\x10\x8c\1\0\4MQTT\4\2'), ('MQTT', b'\x10\x0e\0\6MQIsdp\3\2'))
TLS_RECORD = b'\x17\3\3\0\x20' + bytes(range(100, 132))


def error(condition, description='the reason'):
    return Described(0x1D, [sym(condition), description])


def rejected(condition='amqp:resource-limit-exceeded'):
    return Described(0x25, [error(condition)])


def link_with_credit(credit, port=40000, address='orders', sender=SERVER, **options):
    c = Connection(port, **options)
    link = Link(Session(c), address, sender)
    link.grant(credit)
    return c, link


def stale_flow(**options):
    c, link = link_with_credit(10, sender=CLIENT, **options)
    link.deliver(3)
    link.settle(3)
    link.session.flow(CLIENT, -1)
    return c.close()


class AccountTest(AuditTest):
    def shown(self, packets, *options, status=0):
        """The terminal's text and the top of the page, each on one line."""
        done, out, errors = self.audit(pcap(packets), '--html', 'report.html', *options)
        self.assertEqual(done, status, out + errors)
        top = (self.folder / 'report.html').read_text().partition('<body>')[2].partition('<h2 id=findings>')[0]
        return [' '.join(text.split()) for text in (out, html.unescape(re.sub('<.*?>', ' ', top)))]

    def assert_shown(self, packets, *texts, status=0, absent=()):
        """Both show the texts in this order."""
        for shown in self.shown(packets, status=status):
            self.assertRegex(shown, '.*'.join(map(re.escape, texts)))
            for text in absent:
                self.assertNotIn(text, shown)

    def of_type(self, kind, packets, *keys):
        return [tuple(fact.get(key) for key in keys) for fact in self.facts(packets) if fact['type'] == kind]


class Errors(AccountTest):
    def test_each_error_is_shown_with_its_time_and_sender_wherever_the_capture_starts(self):
        for side, sender in enumerate(('client', 'server')):
            for what, action in ('detach', 'detached the link'), ('end', 'ended the session'), ('close', 'closed the connection'):
                for is_reply in False, True:
                    c, link = link_with_credit(1)
                    c.now, start = 0.5, len(c.packets)
                    for s in (1 - side, side)[not is_reply :]:
                        fields = {'handle': link.handles[s]} if what == 'detach' else {}
                        link.session.send(s, what, error=error('amqp:not-found') if s == side else None, **fields)
                    self.assert_shown(c.packets, 'at 0.500 s', f'The {sender} {action}: amqp:not-found (the reason)')
                    self.assertEqual(self.of_type('error', c.packets[start:], 'sender', 'in', 'condition'), [(sender, what, 'amqp:not-found')])

    def test_a_refused_connection_is_shown_without_any_link(self):
        c = Connection()
        c.send(SERVER, frame('close', error=error('amqp:not-found', 'Unknown hostname')))
        self.assert_shown(c.packets, 'Unknown hostname', absent=['recording starts'])

    def test_a_refused_login_is_one_error(self):
        for code, condition in (1, 'sasl:auth'), (4, 'sasl:sys-temp'):
            c = Connection(login=code)
            c.segment(SERVER, flags=FIN | ACK)
            self.assert_shown(c.packets, f'The server refused the login: {condition}', absent=['secret', 'no AMQP close'])

    def test_the_description_of_an_authorization_error_reaches_no_output(self):
        c = Connection()
        c.send(SERVER, frame('close', error=error('amqp:unauthorized-access', 'secret-token')))
        self.assert_shown(c.packets, 'amqp:unauthorized-access', absent=['secret'])
        self.assertNotIn('secret', json.dumps(self.facts(c.packets)))

    def test_the_side_that_ends_tcp_without_a_close_is_named(self):
        for side, flags, text in (CLIENT, FIN, 'The client closed the TCP'), (SERVER, RST, 'The server reset the TCP'):
            c = Connection()
            c.segment(side, flags=flags | ACK)
            self.assert_shown(c.packets, text)

    def test_a_refused_tcp_connection_is_shown(self):
        c = Connection(login=None)
        c.packets.clear()
        c.segment(CLIENT, flags=SYN)
        c.segment(SERVER, flags=RST | ACK)
        self.assert_shown(c.packets + Connection(40001).close(), 'The server refused the TCP connection', absent=['--port'])

    def test_a_connection_is_checked_if_its_syn_is_refused_and_then_accepted(self):
        for port in 5672, 7000:
            c = Connection(login=None, server_port=port)
            del c.packets[1:]
            c.sequence[SERVER] = 0
            c.segment(SERVER, flags=RST | ACK)
            packets = c.packets * 2 + [p._replace(time=p.time + 0.5) for p in stale_flow(server_port=port)]
            self.assertEqual([f['rule'] for f in self.findings(pcap(packets))], ['next-outgoing-id'])
            self.assertEqual(self.of_type('error', packets, 'in'), [('tcp',)] * (port == 5672))

    def test_a_client_that_leaves_after_the_offer_of_mechanisms_is_explained(self):
        offer = SERVER, frame('sasl-mechanisms', mechanisms=sym('CRAM-MD5'))
        choice = CLIENT, frame('sasl-init', mechanism=sym('CRAM-MD5'))
        for frames in [offer], [offer, choice], [choice, offer]:
            c = Connection(login=None, preamble=b'AMQP\3\1\0\0')
            for side, data in (SERVER, b'AMQP\3\1\0\0'), *frames:
                c.send(side, data)
            c.segment(CLIENT, flags=FIN | ACK)
            text = 'The client closed the TCP connection, and no AMQP close was seen.'
            text += '' if choice in frames else ' The client chose none of the offered SASL mechanisms: CRAM-MD5.'
            self.assertEqual(self.of_type('error', c.packets, 'in', 'sender', 'text'), [('tcp', 'client', text)])
            self.assert_shown(c.packets, text, status=int(frames[0] == choice))

    def test_a_repeated_error_hides_neither_another_error_nor_a_stall(self):
        packets = [p for port in range(10000, 10060) for p in Connection(port, login=1).packets]
        c, link = link_with_credit(1)
        link.deliver()
        c.idle(2)
        link.detach(error=error('amqp:resource-deleted'))
        self.assert_shown(packets + c.close(), 'amqp:resource-deleted', '22 more errors not listed', 'held 1 unsettled message')


class Stalls(AccountTest):
    def test_data_that_is_not_acknowledged_is_not_blamed_on_the_receiver(self):
        for sender, name in enumerate(('client', 'server')):
            c, link = link_with_credit(9, sender=sender, idle_time_out=1000)
            link.deliver(9)
            c.retransmit(c.packets[-9])
            self.assert_shown(c.packets, '6.2 s', f"The {name}'s data was not acknowledged", absent=['prefetch', 'backpressure'])
            link.settle(9)
            self.assertEqual(self.findings(pcap(c.close())), [])

    def test_one_retransmission_does_not_interrupt_a_stall(self):
        c, link = link_with_credit(2)
        link.deliver(2)
        c.idle(3)
        c.retransmit(c.packets[-1], 1)
        c.segment(CLIENT)
        c.idle(3)
        self.assertEqual([(cause, round(seconds, 1)) for cause, seconds in self.of_type('stall', c.packets, 'cause', 'seconds')], [('no-credit', 6.2)])

    def test_a_sender_is_not_blamed_for_silence_while_the_window_is_closed(self):
        c, link = link_with_credit(9, idle_time_out=1000)
        link.deliver()
        for _ in range(8):
            c.segment(CLIENT, b'\0\0\0\x08\2\0\0\0', window=0)
            c.now += 0.75
        self.assert_shown(c.close(), 'orders', '6.0 s', 'The client stopped reading from its socket')
        c = Connection(idle_time_out=1000)
        c.now += 5
        c.send(CLIENT, frame('close'))
        self.assertIn(('idle-time-out', 'server->client'), [(f['rule'], f['direction']) for f in self.findings(pcap(c.packets))])

    def test_a_closed_window_is_shown_without_any_frame(self):
        for side, name in enumerate(('client', 'server')):
            c = Connection()
            c.packets.clear()
            for _ in range(4):
                c.now += 2
                c.segment(1 - side)
                c.segment(side, window=0)
            self.assert_shown(c.packets, '6.0 s, until the end', f'The {name} stopped reading', status=2)

    def test_a_window_that_opens_for_moments_is_still_the_cause(self):
        c, link = link_with_credit(9)
        for _ in range(10):
            c.segment(CLIENT, window=0)
            c.now += 0.3
            c.segment(CLIENT)
            c.now += 0.01
        link.deliver()
        self.assertEqual(self.of_type('stall', c.close(), 'cause'), [('tcp-window',)])

    def test_short_waits_at_the_end_come_after_errors_and_real_stalls(self):
        packets = []
        for port in range(10000, 10051):
            c, link = link_with_credit(1, port, 'healthy' if port < 10050 else 'paused')
            if port < 10050:
                c.now += 6
            else:
                link.deliver()
                c.now += 6
                link.settle()
                link.grant(1)
            link.deliver()
            c.segment(CLIENT)
            packets += c.packets
        packets = sorted(packets + Connection(login=1).packets, key=lambda p: p.time)
        self.assert_shown(packets, 'refused the login', 'paused', 'for 6.0 s', 'held 1 unsettled', 'healthy', 'more pauses not listed')
        self.assertIn('1 error, 1 stall (see above)', self.shown(packets)[0])

    def test_a_short_wait_at_the_end_is_still_listed(self):
        c, link = link_with_credit(3)
        link.deliver(3)
        self.assert_shown(c.packets, 'orders', 'for 0 ms, until the end', 'cannot tell', absent=['prefetch'])
        c.segment(CLIENT)
        self.assert_shown(c.packets, 'orders', 'for 0 ms, until the end', 'held 3 unsettled messages', 'may be a normal wait')

    def test_polling_an_empty_queue_is_not_a_missing_grant(self):
        c, link = link_with_credit(0)
        for _ in range(3):
            link.grant(1, drain=True)
            link.give_up_credit(1)
            c.idle(2)
        self.assert_shown(c.close(), 'The client drained its credit, and no message was available', absent=['was started', 'blocked'])

    def test_a_grant_that_only_its_acknowledgement_shows_is_not_missing(self):
        c, link = link_with_credit(1)
        link.deliver()
        link.grant(1)
        del c.packets[-1]
        c.now += 3
        c.segment(SERVER)
        self.assert_shown(c.packets, 'cannot tell why', absent=['prefetch'])

    def test_the_flows_of_one_link_are_not_taken_for_those_of_another(self):
        for offset, expected in (1, 'unknown'), (0, 'no-credit'):
            c = Connection()
            c.offset = offset
            session = Session(c)
            stalled, other = Link(session), Link(session, 'other', handle=1)
            c.packets.clear()
            for link in stalled, other:
                link.deliver()
                link.settle()
            if offset:  # the client's handle of `other` is the server's of `stalled`
                other.grant(90)
            else:
                for _ in range(2):
                    stalled.grant(1)
                    stalled.deliver()
            c.idle(2)
            self.assertIn((f'channel {offset} handle {offset}', expected), self.of_type('stall', c.packets, 'link', 'cause'))

    def test_a_pause_without_evidence_has_no_cause(self):
        c, link = link_with_credit(5)
        start = len(c.packets)
        link.deliver(5)
        c.idle(3)
        self.assert_shown(c.packets[start:], 'for 3.0 s', 'cannot tell why')


class Outcomes(AccountTest):
    KEYS = 'deliveries', 'accepted', 'rejected', 'released', 'modified', 'without_outcome'

    def test_each_link_counts_its_outcomes(self):
        for sender in CLIENT, SERVER:
            c, link = link_with_credit(99, sender=sender)
            link.deliver(30)
            for count, state in (5, ACCEPTED), (15, rejected()), (4, Described(0x26, [])), (3, Described(0x27, [])), (1, None):
                link.settle(count, state)
            self.assert_shown(c.close(), '30 deliveries: 5 accepted, 15 rejected (amqp:resource-limit-exceeded), 4 released, 3 modified, 3 without an outcome')
            self.assertEqual(self.of_type('outcomes', c.packets, *self.KEYS), [(30, 5, 15, 4, 3, 3)])

    def test_accepted_deliveries_are_not_news(self):
        c, link = link_with_credit(9)
        link.deliver(2)
        link.settle(2)
        self.assertNotIn('outcomes:', self.shown(c.close())[0])
        self.assertEqual(self.of_type('outcomes', c.packets, *self.KEYS), [(2, 2, 0, 0, 0, 0)])

    def test_an_outcome_that_crosses_a_detach_end_or_close_counts(self):
        for what in 'detach', 'end', 'close':
            c, link = link_with_credit(9, sender=CLIENT)
            link.deliver(2)
            link.session.send(CLIENT, what, **({'handle': 0} if what == 'detach' else {}))
            link.settle(2, rejected())
            self.assertEqual(self.of_type('outcomes', c.packets, 'address', 'rejected'), [('orders', 2)])

    def test_an_outcome_counts_once_whoever_settles_and_in_a_transaction(self):
        c, link = link_with_credit(9, sender=CLIENT)
        link.deliver()
        state = Described(0x34, [b'transaction', rejected()])
        link.session.send(SERVER, 'disposition', role=True, first=link.unsettled[0], state=state)
        link.session.send(CLIENT, 'disposition', role=False, first=link.unsettled[0], settled=True, state=ACCEPTED)
        self.assertEqual(self.of_type('outcomes', c.close(), *self.KEYS, 'transactional'), [(1, 0, 1, 0, 0, 0, True)])

    def test_rejections_of_deliveries_before_the_capture_are_shown(self):
        c, link = link_with_credit(9, sender=CLIENT)
        link.deliver(4)
        c.packets.clear()
        link.settle(4, rejected())
        self.assert_shown(c.close(), '4 rejected (amqp:resource-limit-exceeded)')

    def test_facts_change_neither_standard_output_nor_the_status(self):
        c, link = link_with_credit(1)
        link.deliver()
        c.idle(2)
        link.settle(1, rejected('\x1b[2J<b>'))
        link.detach(error=error('amqp:internal-error', '\x1b[2J\n"'))
        status, out, summary = self.audit(pcap(c.close()), '--json', '--facts', 'facts.jsonl')
        self.assertEqual((status, out), (0, ''))
        self.assertEqual([line for line in summary.split('\n') if len(line) > 80 or not line.isprintable()], [])
        self.assertEqual([fact['type'] for fact in self.facts(c.packets)], ['error', 'error', 'stall', 'outcomes', 'summary'])


class Expectations(AccountTest):
    def test_an_expected_finding_is_printed_and_does_not_change_the_status(self):
        (self.folder / 'known.txt').write_text('# known\r\nserver:idle-time-out?\r\n client : next-outgoing-id  # a race\r\n')
        for options in ('--expect', 'client:next-outgoing-id'), ('--expect-file', 'known.txt'):
            status, out, summary = self.audit(pcap(stale_flow()), '--json', *options)
            self.assertEqual((status, json.loads(out)['rule'], json.loads(out)['known']), (0, 'next-outgoing-id', True))
            self.assertIn('clean: 0 violations, 0 suspicious, 1 expected', summary)
            self.assertNotIn('did not occur', summary)

    def test_an_entry_excuses_only_its_own_side_and_rule(self):
        for entry in 'server:next-outgoing-id', 'client:link-credit':
            status, out, _ = self.audit(pcap(stale_flow()), '--expect', entry)
            self.assertEqual(status, 1)
            self.assertIn(f'the expected finding {entry} did not occur', out)

    def test_an_expected_finding_may_occur_in_any_of_the_files(self):
        for name in 'first.log', 'last.log':
            (self.folder / name).write_text('[1:0] -> Close{}\n')
        options = '--expect', 'client:next-outgoing-id', '--expect', 'client:link-credit'
        status, out, _ = self.audit([], *options, 'first.log', '-', 'last.log', stdin=pcap(stale_flow()))
        self.assertEqual((status, re.findall(r'(\S+) did not occur', out)), (0, ['client:link-credit']))

    def test_a_run_that_fails_leaves_no_facts_of_an_earlier_one(self):
        self.assertTrue(self.facts(stale_flow()))
        self.assertEqual(self.audit(b'junk', '--facts', 'facts.jsonl')[0], 2)
        self.assertEqual((self.folder / 'facts.jsonl').read_text(), '')

    def test_bad_options_are_refused_before_the_audit(self):
        (self.folder / 'known.txt').write_text('\nclient:nonsense\n')
        (self.folder / 'good.txt').write_text('client:link-credit\n')
        for options, cause in (
            (('--expect', 'link-credit'), 'write client:RULE or server:RULE'),
            (('--expect', 'broker:link-credit'), 'write client:RULE or server:RULE'),
            (('--expect-file', 'known.txt'), "known.txt, line 2: there is no rule 'nonsense'"),
            (('--expect-file', 'none.txt'), 'No such file'),
            (('--expect-file', 'good.txt', '--facts', 'good.txt'), 'would overwrite the input'),
            (('--facts', 'run.pcap'), 'would overwrite the capture'),
            (('--facts', 'x', '--html', 'x'), 'the same file'),
        ):
            status, out, errors = self.audit(pcap(stale_flow()), *options)
            self.assertEqual((status, out), (2, ''))
            self.assertIn(cause, errors)


class Input(AccountTest):
    def test_a_proxy_header_is_skipped(self):
        for header in PROXY_HEADERS:
            for options, more in ((), {}), (('--port', '5672'), {'mss': 5}), ((), {'websocket': True, 'server_port': 8080}):
                found = self.findings(pcap(stale_flow(preamble=header, **more)), *options)
                self.assertEqual([f['rule'] for f in found], ['next-outgoing-id'])

    def test_another_protocol_of_the_broker_is_a_remark(self):
        for name, first in OTHER_PROTOCOLS:
            for options, preamble, mss in ((), b'', 1448), (('--port', '5672'), PROXY_HEADERS[0], 3):
                other = Connection(40001, preamble=preamble + first, login=None, mss=mss)
                other.write(SERVER, b'its own reply')
                out = self.shown(other.packets + Connection().close(), *options)[0]
                self.assertIn(f'1 connection used {name}, not AMQP', out)
                self.assertNotIn('--port', out)

    def test_other_bytes_remain_a_violation(self):
        for first in b'ARTEMIX is not Core', b'PROXY nonsense\r\n', b'\x10\4\0\4MQXX and more', PROXY_HEADERS[0] + b'garbage!':
            found = self.findings(pcap(Connection(preamble=first, login=None).packets), '--port', '5672')
            self.assertEqual([f['rule'] for f in found], ['protocol-header'])

    def test_tls_that_began_before_the_capture_is_named(self):
        for port, options in (5671, ()), (5671, ('--port', '5671')), (5672, ()):
            c = Connection(server_port=port, login=None)
            c.packets.clear()
            for data in TLS_RECORD[9:], TLS_RECORD * 2:
                c.write(SERVER, data)
            out = self.shown(c.packets, *options, status=2)[0]
            self.assertIn('TLS: cannot be read', out)
            self.assertNotRegex(out, r'--port|skipped')
            self.assertIn('TLS: cannot be read', self.shown(c.packets + Connection(40001, server_port=port).close(), *options)[0])

    def test_the_reason_for_status_2_is_not_crowded_out(self):
        packets = []
        for port in range(10000, 10060):
            c = Connection(port)
            c.packets.append(c.packets[-1])
            packets += c.close()
        out = self.shown(packets + Connection(preamble=b'\x16\3\1\0\5hello', login=None).packets, status=2)[0]
        self.assertLess(out.index('TLS: cannot be read'), out.index('retransmitted'))

    def test_a_reset_that_the_receiver_ignores_does_not_end_the_audit(self):
        for side in CLIENT, SERVER:
            for offset in 100, 10**6, 2**30, -100, -(2**30):
                c, link = link_with_credit(9, sender=CLIENT)
                link.deliver()
                c.segment(SERVER)
                c.sequence[side] += offset
                c.segment(side, flags=RST)
                c.sequence[side] -= offset
                self.assertEqual(self.of_type('error', c.packets, 'in'), [('tcp',)] if offset == 100 else [])
                link.session.flow(CLIENT, -1)
                self.assertEqual([f['rule'] for f in self.findings(pcap(c.close()))], ['next-outgoing-id'])

    def test_unsettled_deliveries_with_one_tag_are_a_violation(self):
        for sender in CLIENT, SERVER:
            c, link = link_with_credit(9, sender=sender)
            for number in range(3):
                link.transfer(delivery_id=number, delivery_tag=b'same', message_format=0)
            self.assertEqual([f['rule'] for f in self.findings(pcap(c.close()))], ['delivery-tag-in-use'] * 2)


if __name__ == '__main__':
    sys.exit(run_tests())
