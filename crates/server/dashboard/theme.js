// The theme toggle. The page follows the system unless the other theme was chosen.

const STORED = 'quartet-theme';
const system = matchMedia('(prefers-color-scheme: dark)');
const root = document.documentElement;
const isDark = () => (root.dataset.theme ? root.dataset.theme === 'dark' : system.matches);
const label = () => document.getElementById('theme')?.setAttribute('aria-pressed', String(isDark()));

/** @param {(storage: Storage) => void} use */
function withStorage(use) {
  try {
    use(localStorage);
  } catch {
    // The browser blocks storage, so the choice lasts until the page is reloaded.
  }
}

withStorage((storage) => (root.dataset.theme = storage.getItem(STORED) ?? ''));
label();
system.addEventListener('change', label);
document.getElementById('theme')?.addEventListener('click', () => {
  const wantsDark = !isDark();
  const theme = wantsDark === system.matches ? '' : wantsDark ? 'dark' : 'light';
  root.dataset.theme = theme;
  withStorage((storage) => storage.setItem(STORED, theme));
  label();
});
