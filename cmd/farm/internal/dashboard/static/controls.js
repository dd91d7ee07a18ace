// The theme, signing in, and the prompt of a namespace.
'use strict';

document.documentElement.dataset.theme = localStorage.getItem('farm-theme') ?? '';

function switchTheme() {
  const root = document.documentElement;
  const system = matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'light';
  const theme = (root.dataset.theme || system) === 'dark' ? 'light' : 'dark';
  root.dataset.theme = theme === system ? '' : theme;
  localStorage.setItem('farm-theme', root.dataset.theme);
}

function redeemLink() {
  const form = document.getElementById('redeem');
  if (!form || !location.pathname.endsWith('/login') || !location.hash) return;
  form.elements.code.value = location.hash.slice(1);
  history.replaceState(null, '', location.pathname);
  form.submit();
}

// A cell keeps its task ID until the farm has accepted it, so sending it again cannot run it twice.
let pendingCell;

async function runCell(form) {
  const input = form.elements.source, status = form.querySelector('[role=status]');
  if (form.ariaBusy === 'true') return;
  if (pendingCell?.source !== input.value) {
    pendingCell = {source: input.value, id: 'notebook-' + [...crypto.getRandomValues(new Uint32Array(3))].map((n) => n.toString(36)).join('')};
  }
  const {source, id} = pendingCell;
  form.ariaBusy = 'true';
  status.textContent = 'Running…';
  try {
    const answer = await fetch(form.action, {method: 'POST', body: new URLSearchParams(pendingCell)});
    const page = new DOMParser().parseFromString(await answer.text(), 'text/html');
    const problem = page.querySelector('.notice.bad') ?? (answer.ok ? null : page.querySelector('h1') ?? page.body);
    if (problem) throw new Error(problem.textContent);
    pendingCell = null;
    live.replace(page);
    const cell = document.querySelector(`[data-key="${id}"]`);
    status.textContent = 'Cell ' + (cell?.dataset.state ?? 'submitted') + '.';
    if (input.value === source && cell?.dataset.state !== 'failed') input.value = '';
    else if (input.value === source) placeCursor(input, cell);
    form.scrollIntoView({block: 'nearest'});
  } catch (error) {
    status.textContent = error.message;
  } finally {
    form.ariaBusy = 'false';
  }
}

// placeCursor puts the cursor at the first error of a cell.
function placeCursor(input, cell) {
  const at = Number(cell.querySelector('[data-offset]')?.dataset.offset ?? input.value.length);
  input.focus();
  input.setSelectionRange(at, at);
}

addEventListener('hashchange', redeemLink);
addEventListener('DOMContentLoaded', () => {
  redeemLink();
  const here = new URL(location);
  if (here.searchParams.has('notice')) {
    here.searchParams.delete('notice');
    history.replaceState(null, '', here);
  }
});

addEventListener('click', ({target}) => {
  if (target.matches('#theme')) switchTheme();
  if (target.matches('[data-source]')) {
    const input = document.getElementById('source');
    input.value = target.dataset.source;
    placeCursor(input, target.closest('li'));
  }
});

addEventListener('submit', (event) => {
  if (!event.target.matches('#prompt')) return;
  event.preventDefault();
  runCell(event.target);
});

addEventListener('keydown', (event) => {
  if (event.target.id === 'source' && event.key === 'Enter' && (event.shiftKey || event.ctrlKey || event.metaKey)) {
    event.preventDefault();
    event.target.form.requestSubmit();
  }
});
