"""The HTML report of `sluice audit`. Usage: page.py SLUICE [TEST...]"""

import html
import json
import re
import shutil
import subprocess
import sys
import unittest

from traffic import CLIENT, SERVER, AuditTest, Connection, Described, Link, Session, frame, pcap, run_tests, sym

MARKUP = '"\'></q></svg><img src=x><script>document.title=1</script>'

# The report forbids scripts, so a parent page inspects it.
INSPECTOR = """<iframe src=report.html width=1000 height=400></iframe><pre></pre><script>
onload = () => {
  const page = frames[0].document, all = s => [...page.querySelectorAll(s)];
  const width = s => page.querySelector(s).getBBox().width;
  page.querySelector('a[href^="#finding-"]').click();
  document.querySelector('pre').textContent = JSON.stringify({
    foreign: all('script, img, link, iframe, [src]').length,
    dangling: all('a').filter(a => !page.getElementById(a.hash.slice(1))).length,
    overflow: page.documentElement.scrollWidth > 1000,
    curves: all('.curve').filter(c => c.getTotalLength() > 500).length,
    stalled: width('.stall.credit .band') / width('.curve'),
    fault: page.querySelector(':target .fault').innerText,
    text: page.body.innerText});
};
</script>"""


def slow_consumer(address='orders'):
    """Pauses once on its session window, then stops settling with a full prefetch."""
    c = Connection()
    session = Session(c, window=64, first_id=0)
    link = Link(session, address)
    for batch in range(9):
        link.grant(20)
        for _ in range(20 if batch == 8 else 14):
            c.now += 0.07
            link.deliver()
        if batch != 8:
            link.settle(14)
        if batch == 3:
            session.window = 0
            session.flow(CLIENT)
            c.idle(5)
            session.window = 64
    session.flow(SERVER, -1)
    c.idle(7)
    return c.packets


class Page(AuditTest):
    def page(self, packets, *options):
        status, _, errors = self.audit(pcap(packets), '--html', 'report.html', *options)
        self.assertLess(status, 2, errors)
        return (self.folder / 'report.html').read_text()

    def stalls(self, packets, *options):
        return re.findall(r"class='stall \w+'><title>(.*?), from", self.page(packets, *options))

    def test_a_full_prefetch_is_explained_even_if_the_capture_starts_late(self):
        for packets in slow_consumer(), slow_consumer()[20:]:
            self.assertEqual(self.stalls(packets), ['No link credit, 7.0 s', 'Session window closed, 5.0 s'])
            self.assertIn('held 20 unsettled messages', self.page(packets))
        self.assertEqual(self.stalls(slow_consumer(), '--stall-seconds', '6'), ['No link credit, 7.0 s'])

    def test_each_cause_of_a_stall_is_told_apart(self):
        c = Connection()
        link = Link(Session(c))
        link.grant(10)
        c.idle(2)
        link.deliver(more=True)
        c.idle(3)
        link.transfer()
        c.segment(CLIENT, window=0)
        c.now += 4
        c.segment(CLIENT)
        link.detach()
        link.session.send(CLIENT, 'attach', name='second', handle=0, role=True)
        c.idle(5)
        self.assertCountEqual(self.stalls(c.close()), ['Sender idle, 2.0 s', 'Unfinished delivery, 3.0 s', 'TCP window closed, 4.0 s', 'No reply to attach, 5.0 s'])

    def test_missing_packets_are_not_a_stall(self):
        self.assertEqual(self.stalls(p for p in slow_consumer() if p.time < 0.5 or 3 < p.time < 3.5), [])

    def test_an_error_is_shown_but_credentials_and_bodies_are_not(self):
        c = Connection(websocket=True, properties={sym('token'): 'secret-token'})
        c.send(CLIENT, frame('end'))  # a finding whose diagram reaches back to SASL
        session = Session(c)
        link = Link(session, 'amqps://user:secret@broker/orders?key=secret')
        link.deliver()
        link.detach(error=Described(0x1D, [sym('amqp:unauthorized-access'), 'bad token secret-token']))
        page = self.page(c.close())
        for shown in 'sasl-init', 'amqps://broker/orders', 'detached the link: amqp:unauthorized-access':
            self.assertIn(shown, page)
        self.assertNotIn('secret', page)

    def test_size_is_bounded_and_the_worst_link_is_kept(self):
        packets = []
        for port in range(10000, 10120):
            c = Connection(port)
            link = Link(Session(c), '&' * 500)
            for _ in range(130):
                c.now += 2
                link.grant(1)
                link.deliver()
                link.session.flow(SERVER, -1)
            packets += c.close()
        page = self.page(packets + slow_consumer('needle'))
        self.assertLess(len(page), 3_000_000)
        self.assertIn('Showing 40 of 121 links', page)
        self.assertEqual(re.search('<q>(.*?)</q>', page)[1], 'needle')

    def test_an_unusable_output_file_is_refused_before_the_audit(self):
        capture = pcap(slow_consumer())
        for name, cause in ('run.pcap', 'overwrite the capture'), ('none/report.html', 'No such file'):
            status, out, errors = self.audit(capture, '--html', name)
            self.assertEqual((status, out), (2, ''))
            self.assertIn(cause, errors)
            self.assertEqual((self.folder / 'run.pcap').read_bytes(), capture)

    @unittest.skipUnless(shutil.which('chromium'), 'chromium is not installed')
    def test_chromium_draws_the_page_and_peer_text_stays_text(self):
        self.page(slow_consumer(MARKUP))
        inspector = self.folder / 'inspector.html'
        inspector.write_text(INSPECTOR)
        command = ['chromium', '--headless', '--no-sandbox', '--disable-gpu', '--disable-background-networking', '--host-resolver-rules=MAP * ~NOTFOUND', '--no-proxy-server',
                   '--allow-file-access-from-files', f'--user-data-dir={self.folder}/profile', '--dump-dom', inspector.as_uri()]
        dom = subprocess.run(command, capture_output=True, text=True, timeout=200, check=True).stdout
        seen = json.loads(html.unescape(re.search('<pre>(.*)</pre>', dom)[1]))
        self.assertEqual([seen[k] for k in ('foreign', 'dangling', 'overflow', 'curves')], [0, 0, False, 4])
        self.assertAlmostEqual(seen['stalled'], 1 / 3, delta=0.02)
        self.assertIn('next-outgoing-id=138', seen['fault'])
        self.assertIn(MARKUP, seen['text'])


if __name__ == '__main__':
    sys.exit(run_tests())
