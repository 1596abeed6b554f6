import { h } from '../lib/dom.js';

const THEME_KEY = 'warren.theme';
const THEMES = [
  ['', 'System theme'],
  ['light', 'Light theme'],
  ['dark', 'Dark theme'],
];

/** Applies the theme that the user chose in this browser. */
export function applyTheme() {
  document.documentElement.dataset.theme = localStorage.getItem(THEME_KEY) ?? '';
}

export function themeChoice() {
  const current = document.documentElement.dataset.theme;
  const select = h(
    'select',
    { 'aria-label': 'Theme' },
    THEMES.map(([value, label]) => h('option', { value, selected: value === current }, label)),
  );
  select.addEventListener('change', () => {
    localStorage.setItem(THEME_KEY, select.value);
    applyTheme();
  });
  return select;
}
