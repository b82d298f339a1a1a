// Request-reply with rhea: request_reply.js HOST:PORT server|client QUEUE COUNT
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

(role === 'server' ? serve : ask)();
