// Sets the remembered colours before the first paint, so that nothing flashes.
try {
  const theme = localStorage.getItem("zooscope.theme");
  if (theme === "dark" || theme === "light") document.documentElement.setAttribute("data-theme", theme);
} catch {
  // If the storage is unavailable, the page uses the colour scheme of the system.
}
