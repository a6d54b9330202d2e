// The page in Chromium. The tests share one cluster, and run in this order.

import assert from "node:assert/strict";
import { mkdtempDisposableSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "node:test";
import { background, demo, open, rows, screenshot, sees, zepto } from "./support.js";

const HEADER = "ts_ns,symbol,kind,price,size\n";

test("the cluster shows its nodes, rates, partitions, plugins and snapshots", async (t) => {
  const page = await open(t);
  await sees(page, "#problems", "Healthy");
  await sees(page, "#totals div", /Ticks a second[1-9]/);
  const { members, version } = JSON.parse(await zepto("status --json"));
  for (const { name, address, partitions } of members) {
    const owns = partitions.toLocaleString("en-US");
    await sees(
      page,
      "#nodes tr",
      new RegExp(`${name}.*active.* of 1 GiB.*B of .*B${owns}.*${address}${version}`),
    );
  }
  await sees(page, "#map-legend", "4,096 with all copies");
  await sees(page, "#plugins tr", /static.*running.*node-1, node-2, node-3/);
  await zepto("snapshot create");
  await sees(page, "#snapshots li", /ticks.*complete/);
  await screenshot(page, "cluster");
  const { snapshots } = JSON.parse(await zepto("snapshot list --json"));
  await zepto(`snapshot delete ${snapshots[0].name}`);
  await sees(page, "#snapshots li", "deleted");
});

test("the keyboard finds a symbol, whose ticks are live", async (t) => {
  const page = await open(t, { colorScheme: "dark" });
  for (const key of ["Tab", "Tab", "Enter"]) await page.keyboard.press(key);
  await sees(page, "#symbols a", "PINE");
  for (const key of ["Tab", "Tab", "Tab", "o", "a", "Enter"]) await page.keyboard.press(key);
  await sees(page, "#name", "OAK");
  await sees(page, "#bars-legend", /close \d+.*volume \d/);
  await sees(page, "#levels", "Last change");
  const prices = (await rows(page, "#levels")).map(([, price]) => Number(price));
  assert.deepEqual(
    prices,
    prices.toSorted((a, b) => b - a),
  );
  await sees(page, "#newest td");
  const [[newest]] = await rows(page, "#newest");
  await page.locator("#newest", { hasNotText: newest }).waitFor();
  await page.keyboard.press("ArrowDown");
  await sees(page, "#symbols a:focus", "OAK");
  await screenshot(page, "ticks");
});

test("a symbol named <script> stays text, and its numbers stay exact", async (t) => {
  const name = "<script>alert(1)</script><img src=x> &#+%41";
  const [price, size] = ["9007199254.740993001", "0.000000001"];
  await zepto("feed -", `${HEADER}1723161600000000001,${name},trade,${price},${size}\n`);
  const page = await open(t, { hash: "#ticks" });
  await page.fill("#search", "<SCRIPT>");
  await page.locator("#held").getByRole("link", { name }).click();
  await sees(page, "#name", name);
  await sees(page, "#newest th", "2024-08-09");
  assert.deepEqual(await rows(page, "#newest"), [["00:00:00.000000001", "trade", price, size]]);
  await sees(page, "#bars-legend", `close ${price}`);
  await sees(page, "#levels", "no quotes");
  await page.goto(`${demo.nodes[0].page}#ticks?symbol=<img src=y>`);
  await sees(page, ".failure", 'no symbol "<img src=y>"');
  assert.equal(await page.locator(".notice:visible").count(), 1);
  assert.equal(await page.locator("main script, main img, #newest:visible").count(), 0);
  const { headers } = await fetch(demo.nodes[0].page);
  assert.match(headers.get("content-security-policy"), /^default-src 'none'; script-src 'self';/);
});

test("the newest ticks include trades without a size", async (t) => {
  await zepto("feed -", `${HEADER}1723161600000000000,INDEX,trade,5000,0\n`);
  await sees(await open(t, { hash: "#ticks?symbol=INDEX" }), "#newest td", "5000");
});

test("quotes that do not say what they are ask for the kind of book", async (t) => {
  const quotes = ["bid,1.1", "ask,1.4", "bid,1.2"].map(
    (it, at) => `172316160${at}000000000,FX,${it},5\n`,
  );
  await zepto("table create fx --number 2");
  await zepto("feed - --table 2", HEADER + quotes.join(""));
  const page = await open(t, { hash: "#ticks?symbol=FX&table=fx&interval=1m" });
  await sees(page, "#levels", "Choose the kind of book");
  await page.selectOption("#book", "top");
  await sees(page, "#bars", /Mid price.*close 1.30/);
  await sees(page, "#levels td");
  assert.deepEqual(await rows(page, "#levels"), [
    ["ask", "1.4", "5"],
    ["bid", "1.2", "5"],
  ]);
  await page.selectOption("#book", "levels");
  await sees(page, "#levels", "lack the beginning");
  await sees(page, "#levels .badge", "incomplete");
});

test("a crossed book is marked, and was not crossed before", async (t) => {
  const quotes = ["bid,10", "ask,11", "bid,12"].map(
    (it, at) => `172316160${at}000000000,X,${it},5\n`,
  );
  await zepto("feed -", HEADER + quotes.join(""));
  const page = await open(t, { hash: "#ticks?symbol=X&book=top" });
  await sees(page, "#levels .badge", "crossed");
  await sees(page, "#levels .legend", "spread -1");
  assert.deepEqual(await rows(page, "#levels"), [
    ["ask crosses", "11", "5"],
    ["bid crosses", "12", "5"],
  ]);
  await sees(page, "#spread-legend", "spread 1");
  await page.fill("#to", "2024-08-09 00:00:02");
  await page.press("#to", "Enter");
  await sees(page, "#levels .legend", /^spread 1$/);
});

test("the catalogue leads to any range of time, and to its CSV", async (t) => {
  // A trade each hour for ten days from 2024-08-09, whose price is the number of its hour.
  const trades = Array.from(
    { length: 240 },
    (_, hour) => `${1723161600 + 3600 * hour}000000000,OLD,trade,${hour},2\n`,
  );
  await zepto("table create past");
  await zepto("feed - --table past", HEADER + trades.join(""));
  const page = await open(t, { hash: "#ticks" });
  await sees(
    page,
    "#tables tr",
    /^past1240 ticks[\d,]+ days ago2024-08-09 00:00:002024-08-18 23:00:00/,
  );
  await screenshot(page, "catalogue");
  await page.fill("#search", "ol");
  await page.locator("#held", { hasText: "OLD", hasNotText: "OAK" }).getByText("OLD").click();
  await sees(page, "#age", /days ago/);
  await page.click("#all");
  await sees(page, "#window", "2024-08-09 00:00:00 to 2024-08-18 23:00:00");
  await page.selectOption("#interval", "1m");
  await sees(page, "#window", "choose a longer interval");
  await page.goto(
    `${demo.nodes[0].page}#ticks?symbol=OLD&table=past&from=2024-08-11&to=2024-08-12&interval=1d`,
  );
  await sees(page, "#bars-legend", /open 48.*close 71.*volume 48/);
  await page.click("#earlier");
  await sees(page, "#bars-legend", /open 24.*close 47/);
  await sees(page, "#newest tbody tr:first-child", /^23:00:00.*47/);
  const [download] = await Promise.all([page.waitForEvent("download"), page.click("#download")]);
  const exported = await zepto("export OLD --table past --from 2024-08-10 --to 2024-08-11");
  assert.equal(readFileSync(await download.path(), "utf8"), exported);
  assert.equal(exported.split("\n").length, 26);
  assert.equal(download.suggestedFilename(), "OLD-from-20240810T000000Z-to-20240811T000000Z.csv");

  const { x, y, width } = await page.locator("#candles .u-over").boundingBox();
  await page.mouse.move(x + 0.3 * width, y + 50);
  await page.mouse.down();
  await page.mouse.move(x + 0.9 * width, y + 50, { steps: 4 });
  await page.mouse.up();
  await sees(page, "#bars-title", /of \d+h/);
  await page.goto(`${demo.nodes[0].page}#ticks?symbol=OLD`);
  await page.reload();
  await sees(page, "#newest tbody tr:first-child", /239/);
  assert.equal(await page.inputValue("#table"), "past");
  await page.fill("#from", "2024-08-10");
  await page.keyboard.press("Tab");
  await page.keyboard.type("2024-08-11 12:00");
  await page.keyboard.press("Enter");
  await sees(page, "#window", "2024-08-10 00:00:00 to 2024-08-11 12:00:00");
  await page.fill("#from", "yesterday");
  await page.press("#from", "Enter");
  await sees(page, ".failure", '"yesterday" is no time');
});

test("producers, transforms and subscribers show their rates, and a transform its rows", async (t) => {
  const folder = mkdtempDisposableSync(`${tmpdir()}/zepto-`);
  background(t, "watch OAK");
  background(
    t,
    'transform run bars.wasm ELM --name <b>bars --into bars --state state --config {"count":2}',
    folder.path,
  );
  t.after(() => folder.remove());
  const page = await open(t, { hash: "#clients" });
  await sees(page, "#producers tr", /^demo[1-9]/);
  await sees(page, "#subscribers tr", /^watch[1-9].*127.0.0.1$/);
  await sees(page, "#transforms tr", /^<b>bars[1-9]/);
  await screenshot(page, "clients");
  await page.goto(`${demo.nodes[0].page}#ticks?symbol=ELM&table=bars`);
  await sees(page, "#newest thead", /openhighlowclosevolume/);
  await sees(page, "#bars-legend", /close \d/);
});

test("a restricted reader lands on the ticks", async (t) => {
  const page = await open(t);
  // tests/process/access/page.rs checks who gets this answer.
  await page.route("**/page/visitor", (route) => route.fulfill({ json: { is_restricted: true } }));
  await page.reload();
  await sees(page, "#held a", "OAK");
  assert.deepEqual(await page.locator(".top a:visible").allTextContents(), ["Ticks"]);
});

test("all views fit a narrow screen, in light and dark", async (t) => {
  const page = await open(t, { viewport: { width: 360, height: 740 } });
  const fits = () => page.evaluate(() => document.documentElement.scrollWidth <= innerWidth);
  const scheme = () => page.evaluate(() => getComputedStyle(document.body).colorScheme);
  await sees(page, "#nodes td");
  assert.deepEqual([await fits(), await scheme()], [true, "light"]);
  await screenshot(page, "narrow-cluster");
  for (const [view, part] of Object.entries({ clients: "#producers td", ticks: "#held td" })) {
    await page.click(`#${view}-link`);
    await sees(page, part);
    assert.equal(await fits(), true, view);
  }
  await page.click("#theme");
  await page.goto(`${demo.nodes[0].page}#ticks?symbol=ELM`);
  for (const part of ["#newest td", "#levels td", "#candles"]) await sees(page, part);
  assert.deepEqual([await fits(), await scheme()], [true, "dark"]);
  const [from, to] = (await page.innerText("#window")).split(" to ").map(Date.parse);
  const minutes = Number((await page.innerText("#bars-title")).match(/of (\d+)m$/)[1]);
  assert.ok((to - from) / 60000 / minutes < 45, "each bar has a few pixels");
  await screenshot(page, "narrow-ticks");
});

test("a move shows its progress", async (t) => {
  const page = await open(t);
  await zepto("rebalance pause");
  await zepto("weight node-2 50");
  await sees(page, "#moves", "zepto-host rebalance resume");
  await zepto("rebalance limit 1KiB");
  await zepto("rebalance resume");
  await sees(page, "#moves li:has(.meter)", /\d of \d.*running/);
  await sees(page, "#map-legend", "moving");
  await screenshot(page, "move");
  await zepto("rebalance limit none");
  await sees(page, "#nodes tr:has-text('node-2') td", /^8(19|20)$/);
  await sees(page, "#moves li:first-child", "done");
  await sees(page, "#map-legend", "4,096 with all copies");
});

test("a killed node is named with its remedy, and its own page marks all figures as old", async (t) => {
  const [page, own] = [await open(t), await open(t, { node: 2 })];
  await sees(own, "#problems", "Healthy");
  process.kill(Number(demo.text.match(/kill -9 (\d+)/)[1]), "SIGKILL");
  await sees(own, ".failure", /does not answer.*figures below are from \d\d:/);
  await sees(own, "#overview.stale");
  assert.equal(await own.isVisible("#problems"), false);
  await sees(page, "#problems code", "zepto-host member remove node-3");
  await sees(page, "#nodes tbody tr:first-child", /node-3 *dead–––/);
  await sees(page, "#map-legend", "node-3: dead");
  assert.equal(await page.locator("#problems .notice").count(), 1);
  await screenshot(page, "kill");
  await screenshot(own, "gone");
  // The demo starts it again.
  await sees(own, "#overview:not(.stale) #problems", "Healthy");
  await sees(page, "#totals", /3 of 3Ticks a second[1-9]/);
});

test("a node that hangs is not taken for one that answers", async (t) => {
  const page = await open(t, { node: 1, hash: "#ticks?symbol=OAK" });
  await sees(page, "#newest:not(.stale) td");
  process.kill(demo.nodes[1].pid, "SIGSTOP");
  try {
    for (const part of ["#newest", "#bars", "#levels"]) await sees(page, `${part}.stale`);
    assert.equal(await page.locator(".notice.bad:visible").count(), 1);
  } finally {
    process.kill(demo.nodes[1].pid, "SIGCONT");
  }
  await sees(page, "#newest:not(.stale) td");
});

test("Ctrl-C ends the demo and its nodes", async () => {
  demo.process.kill("SIGINT");
  assert.deepEqual(await demo.exit, [130, null]);
  for (const { page } of demo.nodes) await assert.rejects(fetch(page));
});
