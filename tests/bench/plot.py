# SPDX-License-Identifier: Apache-2.0
#
# `plot.py FOLDER`: plots the tables that sweep.sh has written to FOLDER, and prints them with ratios.
#
# The pictures have their own background, so that they are legible on any page. Its colour follows the reader's theme.
import math
import os
import sys

WIDTH, HEIGHT, LEFT, TOP, PLOT_WIDTH, PLOT_HEIGHT = 800, 270, 62, 44, 320, 170


def colours(back, text, grid, ours, theirs):
    return (f'.back {{ fill: {back} }} text {{ fill: {text} }} .grid {{ stroke: {grid} }}\n'
            f'.ours {{ stroke: {ours} }} .theirs {{ stroke: {theirs} }}\n'
            f'circle.ours {{ fill: {ours} }} circle.theirs {{ fill: {theirs} }}')


STYLE = f'''<style>
text {{ font: 12px sans-serif }} .title {{ font-weight: bold }}
polyline {{ fill: none; stroke-width: 2 }} .get {{ stroke-dasharray: 6 4 }}
{colours('#ffffff', '#24292f', '#d8dee4', '#0969da', '#bc4c00')}
@media (prefers-color-scheme: dark) {{
{colours('#0d1117', '#c9d1d9', '#30363d', '#58a6ff', '#f0883e')}
}}
</style>'''


def short(value):
    """1234567 as 1.2M."""
    for size, unit in (1e6, 'M'), (1e3, 'k'):
        if value >= size:
            return f'{value / size:.3g}{unit}'
    return f'{value:.3g}'


def size(value):
    """Bytes."""
    return f'{value >> 20} MiB' if value >= 1 << 20 else f'{value >> 10} KiB' if value >= 1 << 10 else f'{value} B'


class Axis:
    """A logarithmic axis."""

    def __init__(self, values, begin, end):
        self.low, self.high = math.log10(min(values)), math.log10(max(values))
        self.high += 1e-9 if self.high > self.low else 1
        self.begin, self.end = begin, end

    def at(self, value):
        return self.begin + (math.log10(value) - self.low) / (self.high - self.low) * (self.end - self.begin)


def panel(left, title, lines, name_of_x):
    """lines: (class, label, [(x, y)])"""
    points = [point for _, _, line in lines for point in line]
    xs = sorted({x for x, _ in points})
    ys = [y for _, y in points]
    decades = [10.0 ** n for n in range(math.floor(math.log10(min(ys))), math.ceil(math.log10(max(ys)) + 1e-9) + 1)]
    x_axis = Axis(xs, left + 8, left + PLOT_WIDTH - 8)
    y_axis = Axis(decades, TOP + PLOT_HEIGHT, TOP)
    out = [f'<text x="{left}" y="{TOP - 14}" class="title">{title}</text>']
    for y in decades:
        at = y_axis.at(y)
        out.append(f'<line class="grid" x1="{left}" x2="{left + PLOT_WIDTH}" y1="{at:.1f}" y2="{at:.1f}"/>'
                   f'<text x="{left - 6}" y="{at + 4:.1f}" text-anchor="end">{short(y)}</text>')
    for x in xs:
        out.append(f'<text x="{x_axis.at(x):.1f}" y="{TOP + PLOT_HEIGHT + 18}" text-anchor="middle">{name_of_x(x)}</text>')
    for kind, _, line in lines:
        places = [(x_axis.at(x), y_axis.at(y)) for x, y in line]
        out.append(f'<polyline class="{kind}" points="{" ".join(f"{x:.1f},{y:.1f}" for x, y in places)}"/>')
        out += [f'<circle class="{kind.split()[0]}" cx="{x:.1f}" cy="{y:.1f}" r="2.5"/>' for x, y in places]
    return out


def draw(path, panels, name_of_x):
    out = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{HEIGHT}" viewBox="0 0 {WIDTH} {HEIGHT}">',
           STYLE, f'<rect class="back" width="{WIDTH}" height="{HEIGHT}" rx="6"/>']
    for i, (title, lines) in enumerate(panels):
        out += panel(LEFT + i * (PLOT_WIDTH + 80), title, lines, name_of_x)
    at = LEFT
    for kind, label, _ in panels[-1][1]:
        out.append(f'<polyline class="{kind}" points="{at},{HEIGHT - 16} {at + 30},{HEIGHT - 16}"/>'
                   f'<text x="{at + 36}" y="{HEIGHT - 12}">{label}</text>')
        at += 160
    with open(path, 'w', encoding='utf-8') as file:
        file.write('\n'.join(out + ['</svg>', '']))


# ---- the tables of sweep.sh ----

def number(text):
    return float(text) if text else None


def read(path):
    """what: [(x, ours, theirs, our p99 in ms, theirs)]; the last two may be missing"""
    table = {}
    with open(path, encoding='utf-8') as file:
        for line in file:
            x, what, *figures = line.rstrip('\n').split('\t')
            figures = [number(figure) for figure in figures]
            table.setdefault(what, []).append((int(x), *figures[:2], *(us and us / 1000 for us in figures[2:])))
    return table


def lines_of(table, names, column):
    """Returns the lines of both systems; those of the second name are dashed."""
    return [(f'{who} {"get" if i else "set"}', f'{system} {what.removeprefix("list ")}', line)
            for at, (who, system) in enumerate((('ours', 'quorumfs'), ('theirs', 'ZooKeeper')))
            for i, what in enumerate(names)
            if (line := [(row[0], row[column + at]) for row in table.get(what, ()) if row[column + at]])]


def pair(ours, theirs, is_less_better=False):
    if not theirs or not ours:
        return f'{short(ours or 0)} | {short(theirs or 0)} |'
    return f'{short(ours)} | {short(theirs)} | {(theirs / ours if is_less_better else ours / theirs):.2g}'


def text_of(table, x_title, name_of_x):
    """As Markdown."""
    out = [f'| {x_title} | | quorumfs per second | ZooKeeper | times | quorumfs p99 ms | ZooKeeper | times |',
           '|---|---|---|---|---|---|---|---|']
    for i in range(len(table['set'])):
        for what in 'set', 'get':
            x, ours, theirs, our_ms, their_ms = table[what][i]
            out.append(f'| {name_of_x(x)} | {what} | {pair(ours, theirs)} | {pair(our_ms, their_ms, True)} |')
    return out


def text_of_memory(table):
    out = ['| nodes | | quorumfs | ZooKeeper | times |', '|---|---|---|---|---|']
    for what, title in (('memory', 'memory, MiB'), ('list first', 'the first listing, ms'), ('list again', 'the next one, ms'),
                        ('list changed', 'one after a change, ms')):
        out += [f'| {short(x)} | {title} | {pair(ours, theirs, True)} |' for x, ours, theirs in table.get(what, ())]
    return out


def main():
    folder = sys.argv[1].rstrip('/')
    for name, x_title, name_of_x in (('nodes', 'nodes', short), ('sessions', 'sessions', short),
                                     ('values', 'value', size), ('replicas', 'replicas', str)):
        if not os.path.exists(f'{folder}/{name}.tsv'):
            continue
        table = read(f'{folder}/{name}.tsv')
        texts = {name: text_of(table, x_title, name_of_x)}
        draw(f'{folder}/{name}.svg', [('requests per second', lines_of(table, ['set', 'get'], 1)),
                                      ('p99 in ms', lines_of(table, ['set', 'get'], 3))], name_of_x)
        if 'memory' in table:
            texts['memory'] = text_of_memory(table)
            draw(f'{folder}/memory.svg', [('memory of a server in MiB', lines_of(table, ['memory'], 1)),
                                          ('listing of all names in ms', lines_of(table, ['list first', 'list changed'], 1))],
                 name_of_x)
        for key, text in texts.items():
            print(f'\n{key}\n' + '\n'.join(text))


main()
