// Request-reply with rhea: request_reply.js HOST:PORT server|client|structs QUEUE COUNT
'use strict';
const assert = require('assert');
const rhea = require('rhea');

const [peer, role, queue, count] = process.argv.slice(2);
const [host, port] = peer.split(':');
const connection = rhea.connect({host, port, username: 'guest', password: 'guest', reconnect: false});
let done = 0;
process.exitCode = 1;
setTimeout(() => process.exit(), 120000).unref();

function finishOne() {
    if (++done < Number(count))
        return false;
    process.exitCode = 0;
    connection.close();
    return true;
}

// The text of a request says which of its ids the reply carries.
function serve() {
    connection.on('accepted', finishOne);
    connection.open_receiver(queue).on('message', ({message}) => {
        const ids = {'correlation-id': message.correlation_id, 'message-id': message.message_id};
        connection.send({to: message.reply_to, body: `re: ${message.body}`, correlation_id: ids[message.body]});
    });
}

// The first request has no id.
function ask() {
    const requests = connection.open_sender(queue);
    const replies = connection.open_receiver({source: {dynamic: true}});
    const id = () => done || undefined;
    const next = () => requests.send({reply_to: replies.source.address, correlation_id: id(), body: `request ${done}`});
    replies.on('receiver_open', next);
    replies.on('message', ({message}) => {
        assert.equal(message.body, `re: request ${done}`);
        if (id())
            assert.equal(message.correlation_id, id());
        if (!finishOne())
            next();
    });
}

// Checks the order of ../../client/requests.cpp, and returns it in the same form with the next id.
function checkOrders() {
    const order = {
        id: 2 ** 40, customer: 'Zo\u00eb "Z"', express: true, total: 12.5, weight: 0.1, table: 2 ** 32 - 1, cup: 'large',
        note: null, placed: new Date('2026-01-31T12:00:00.123Z'), token: Buffer.from([0, 255]),
        lines: [{item: 'tea', count: 2}],
    };
    const reply = {...order, id: order.id + 1, unknown: [1, {}]};
    const seen = connection.open_sender(`${queue}.seen`);
    seen.on('accepted', finishOne);
    connection.open_receiver(queue).on('message', ({message}) => {
        if (message.content_type === 'application/json') {
            const found = JSON.parse(message.body.content);
            assert.deepStrictEqual({...found, placed: new Date(found.placed), token: Buffer.from(found.token, 'base64')}, order);
            seen.send({body: JSON.stringify({...reply, token: order.token.toString('base64')})});
        } else {
            assert.deepStrictEqual(message.body, {...order, weight: Math.fround(order.weight)});
            seen.send({body: reply});
        }
    });
}

({server: serve, client: ask, structs: checkOrders})[role]();
