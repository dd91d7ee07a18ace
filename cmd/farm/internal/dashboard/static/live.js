// Live updates. The server sends the whole content of the page, and this script merges it into the
// document without disturbing the reader:
//
//   - A section stays as it is while it has selected text or an open question.
//   - Elements with data-keep, such as forms, never change. Nor does a form with data-typed, which
//     shows the values that the farm has refused.
//   - Elements with data-still do not change under the pointer.
//   - Rows of an element with data-rows keep their places under the pointer and the focus, and
//     always with data-rows="hold". A button offers the new order.
'use strict';

const live = (() => {
  const retryMillis = 2000;
  const silenceMillis = 20000; // a healthy stream has an event in this time
  const $ = (id) => document.getElementById(id);
  let source, timer, newest;
  let paused = false, held = false;

  const keyOf = (node) => node.nodeName + ':' + (node.getAttribute?.('id') ?? node.dataset?.key ?? node.getAttribute?.('action') ?? '');
  const keysOf = (element) => [...element.children].map(keyOf).join('\n');

  function inUse(element) {
    const selection = getSelection();
    return element.querySelector(':popover-open') || !selection.isCollapsed && selection.containsNode(element, true);
  }

  function merge(old, fresh, force) {
    if (old.isEqualNode(fresh)) return;
    if (old.nodeType !== Node.ELEMENT_NODE) {
      old.data = fresh.data;
      return;
    }
    if ('keep' in old.dataset && 'keep' in fresh.dataset || 'typed' in old.dataset) return;
    if (!force && (old.matches('[data-still]:hover') || old.matches('section, header') && inUse(old))) {
      held = true;
      return;
    }
    if (old.matches('pre[data-follow]')) {
      mergeOutput(old, fresh, force);
      return;
    }
    mergeAttributes(old, fresh);
    if (!force && old.matches('[data-rows=hold], [data-rows]:hover, [data-rows]:focus-within') && old.querySelector('[data-key]') && keysOf(old) !== keysOf(fresh)) {
      mergeRowsInPlace(old, fresh);
    } else {
      mergeChildren(old, fresh, force);
    }
  }

  function mergeAttributes(old, fresh) {
    for (const name of new Set([...old.getAttributeNames(), ...fresh.getAttributeNames()])) {
      const value = fresh.getAttribute(name);
      if (name === 'open' || value === old.getAttribute(name)) continue;
      if (value === null) old.removeAttribute(name);
      else old.setAttribute(name, value);
    }
  }

  // mergeChildren moves only elements whose order has changed, because moving removes the focus.
  function mergeChildren(old, fresh, force) {
    const unused = Map.groupBy(old.children, keyOf);
    const pairs = [...fresh.childNodes].map((node) => [unused.get(keyOf(node))?.shift(), node]);
    for (const element of [...unused.values()].flat()) {
      if (!force && inUse(element)) {
        held = true;
        return;
      }
      element.remove();
    }
    let next = old.firstChild;
    const dropNext = () => {
      const node = next;
      next = node.nextSibling;
      node.remove();
    };
    for (let [match, node] of pairs) {
      while (match && next instanceof Text) dropNext();
      if (node instanceof Text && next instanceof Text) match = next;
      if (match && match === next) next = next.nextSibling;
      else old.insertBefore(match ?? node.cloneNode(true), next);
      if (match) merge(match, node, force);
    }
    while (next) dropNext();
  }

  function mergeRowsInPlace(old, fresh) {
    const rows = new Map([...fresh.children].map((row) => [keyOf(row), row]));
    for (const row of old.children) {
      if (rows.has(keyOf(row))) merge(row, rows.get(keyOf(row)), false);
    }
    held = true;
  }

  // mergeOutput follows the end of output, unless the reader has scrolled up. An element with the class tail
  // measures its position from its end, so even appended text would move its lines.
  function mergeOutput(old, fresh, force) {
    const isTail = old.matches('.tail');
    const atEnd = (isTail ? -old.scrollTop : old.scrollHeight - old.scrollTop - old.clientHeight) < 8;
    if (atEnd || force || !isTail && fresh.textContent.startsWith(old.textContent)) old.textContent = fresh.textContent;
    else held = true;
    if (atEnd) old.scrollTop = old.scrollHeight;
  }

  function localTimes(root) {
    for (const time of root.querySelectorAll('time')) {
      const date = new Date(time.dateTime);
      time.title = date.toString();
      if ('clock' in time.dataset) time.textContent = date.toLocaleString('sv'); // this locale has the order of ISO 8601
    }
  }

  function apply(force) {
    if (!newest) return;
    // The link to the next page belongs to the rows that the reader sees.
    const next = $('next'), href = next?.getAttribute('href');
    held = false;
    merge($('main'), newest, force);
    if (held && next) next.setAttribute('href', href);
    $('changes').hidden = !held;
  }

  function show(page, force) {
    newest = page.getElementById('main');
    localTimes(newest);
    apply(force);
  }

  function report(state, text) {
    $('live').dataset.state = state;
    if ($('live').textContent !== text) $('live').textContent = text;
  }

  function stop() {
    source?.close();
    clearTimeout(timer);
  }

  function connect() {
    stop();
    if (paused) return report('paused', 'Paused');
    if (document.hidden) return;
    let heard = false;
    const offline = () => report('lost', 'No connection. This page may be out of date.');
    const watch = () => {
      clearTimeout(timer);
      timer = setTimeout(() => { offline(); connect(); }, silenceMillis);
    };
    const on = (name, state, text, handle) => source.addEventListener(name, (event) => {
      heard = true;
      watch();
      handle?.(event);
      report(state, text);
    });
    const query = new URLSearchParams(location.search);
    query.set('process', $('live').dataset.process);
    source = new EventSource(location.pathname + '?' + query);
    watch();
    on('page', 'live', 'Live', (event) => show(new DOMParser().parseFromString(event.data, 'text/html'), false));
    on('same', 'live', 'Live', () => held && apply(false));
    on('lost', 'lost', 'The farm does not answer. This page may be out of date.');
    on('restarted', 'lost', 'The node that serves this page has restarted. Reload the page, and sign in again.');
    on('end', 'ended', '', stop);
    source.onerror = () => {
      if (source.readyState === EventSource.CLOSED) report('lost', 'Signed out or disconnected. Reload the page.');
      else if (!heard) offline();
      stop();
      timer = setTimeout(connect, retryMillis);
    };
  }

  addEventListener('DOMContentLoaded', () => {
    localTimes(document);
    if (!$('live')) return;
    $('changes').onclick = () => {
      apply(true);
      $('main').focus({preventScroll: true});
    };
    $('pause').onclick = () => {
      paused = !paused;
      $('pause').textContent = paused ? 'Resume updates' : 'Pause updates';
      connect();
    };
    document.addEventListener('visibilitychange', connect);
    addEventListener('pageshow', connect);
    addEventListener('pagehide', stop);
  });

  return {
    // replace shows a page that the user has asked for, and drops older updates.
    replace(page) {
      show(page, true);
      connect();
    },
  };
})();
