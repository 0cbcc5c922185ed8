# SPDX-License-Identifier: Apache-2.0
#
# posix.py DIRECTORY: makes the calls that POSIX specifies, below DIRECTORY, as root and as two users. Prints one line
# for each call: `who/case: result`. The result is `ok` with the returned values, or the name of the errno. The output
# contains no times or inode numbers, so that the outputs for two file systems can be compared with diff(1).
import ctypes
import socket

from mounts import *

ROOT, ALICE, BOB = 0, 65533, 65532
NAMES = {ROOT: 'root', ALICE: 'alice', BOB: 'bob'}
base = sys.argv[1]
who = 'root'


def show(case, result):
    print(f'{who}/{case}: {result}')


def attempt(function, *arguments, **keywords):
    try:
        result = function(*arguments, **keywords)
    except OSError as error:
        return errno.errorcode.get(error.errno, str(error.errno))
    return 'ok' if result is None else f'ok {result}'


def case(name, function, *arguments, **keywords):
    show(name, attempt(function, *arguments, **keywords))


def look(path):
    """Kind, mode, owner, size and links of a path."""
    try:
        found = os.lstat(path)
    except OSError as error:
        return errno.errorcode[error.errno]
    kind = stat.filemode(found.st_mode)
    size = '-' if stat.S_ISDIR(found.st_mode) else found.st_size
    return f'{kind} {oct(stat.S_IMODE(found.st_mode))} {found.st_uid}:{found.st_gid} {size} {found.st_nlink}'


def moved(paths, function, *arguments):
    """Shows which times of which paths a call changes."""
    past = 1000000000 * 10**9
    for path in paths:
        if os.path.lexists(path):
            os.utime(path, ns=(past, past), follow_symlinks=False)
    before = {p: os.lstat(p) for p in paths if os.path.lexists(p)}
    time.sleep(0.012)  # duration: a tick of the clock for file times
    result = attempt(function, *arguments)
    words = []
    for path in paths:
        if path not in before or not os.path.lexists(path):
            words.append(f'{os.path.basename(path)}:{"new" if os.path.lexists(path) else "gone"}')
            continue
        now, was = os.lstat(path), before[path]
        times = ''.join(letter for letter, field in (('m', 'st_mtime_ns'), ('c', 'st_ctime_ns'))
                        if getattr(now, field) != getattr(was, field))
        words.append(f'{os.path.basename(path)}:{times or "-"}')
    return f'{result.split()[0]} {" ".join(words)}'


def make(path, data=b'', mode=0o644):
    fd = os.open(path, O_WRONLY | O_CREAT | O_EXCL, mode)
    os.write(fd, data)
    os.close(fd)


def opened(path, flags, mode=0o644):
    fd = os.open(path, flags, mode)
    os.close(fd)


def with_fd(path, flags, function, *arguments):
    fd = os.open(path, flags)
    try:
        return function(fd, *arguments)
    finally:
        os.close(fd)


def renameat2(old, new, flags):
    libc('renameat2', AT_FDCWD, old, AT_FDCWD, new, flags)


def linkat(fd, old, new, flags):
    libc('linkat', fd, old, AT_FDCWD, new, flags)


def fallocate(fd, mode, offset, length):
    libc('fallocate', fd, mode, ctypes.c_long(offset), ctypes.c_long(length))


def birth(path):
    """Returns the time of birth that statx(2) reports."""
    found = (ctypes.c_uint64 * 32)()
    libc('statx', AT_FDCWD, path, 0, 0xfff, found)
    return found[10], found[11] & 0xffffffff


SYMLINK_FOLLOW, EMPTY_PATH = 0x400, 0x1000
KEEP_SIZE, PUNCH_HOLE, ZERO_RANGE, INSERT_RANGE = 1, 2, 16, 32
NOREPLACE, EXCHANGE, WHITEOUT = 1, 2, 4
LONG = 'n' * 255
TOO_LONG = 'n' * 256


# ---- groups of cases, each in a directory of its own ----

def names():
    calls = {
        'open': lambda p: opened(p, O_RDONLY), 'create': lambda p: opened(p, O_CREAT | O_WRONLY),
        'mkdir': os.mkdir, 'rmdir': os.rmdir, 'unlink': os.unlink, 'mkfifo': os.mkfifo,
        'chmod': lambda p: os.chmod(p, 0o600), 'chown': lambda p: os.chown(p, -1, -1),
        'truncate': lambda p: os.truncate(p, 1), 'utime': os.utime, 'readlink': os.readlink,
        'symlink': lambda p: os.symlink('x', p), 'rename from': lambda p: os.rename(p, 'other'),
        'rename to': lambda p: os.rename('file', p), 'stat': lambda p: look(p) and os.stat(p) and None,
        'link': lambda p: os.link('file', p), 'access': lambda p: os.access(p, os.F_OK),
        'mknod': lambda p: os.mknod(p, stat.S_IFREG | 0o600), 'statvfs': lambda p: os.statvfs(p) and None,
        'listxattr': lambda p: os.listxattr(p), 'chdir': lambda p: with_fd('.', O_RDONLY, lambda fd: (os.chdir(p), os.fchdir(fd)) and None),
    }
    os.mkdir('dir')
    os.symlink('loop2', 'loop1')
    os.symlink('loop1', 'loop2')
    os.symlink('missing', 'dangling')
    os.symlink('dir', 'todir')
    places = {
        'missing': 'missing', 'missing/x': 'missing/x', 'file/x': 'file/x', 'too long': TOO_LONG,
        'dir/too long': 'dir/' + TOO_LONG, 'path too long': 'dir/' + '/./' * 1400 + 'x',
        'loop': 'loop1/x', 'empty': '', 'file with slash': 'file/', 'dir with slash': 'dir/',
        'missing with slash': 'missing/', 'link to dir with slash': 'todir/', 'dot': 'dir/.', 'dots': 'dir/..',
        'dangling with slash': 'dangling/', 'root of it': '.',
    }
    for place, path in places.items():
        for call, function in calls.items():
            if path in ('dir/..', '.') and call not in ('rmdir', 'unlink', 'rename from', 'rename to', 'mkdir', 'create'):
                continue
            # Undo the previous call.
            if os.path.lexists('missing'):
                remove('missing')
            if os.path.lexists('other'):
                os.rename('other', 'dir' if os.path.isdir('other') else 'file')
            if not os.path.isdir('dir'):
                os.mkdir('dir')
            if not os.path.lexists('file'):
                make('file', b'1')
            if not os.path.lexists('dangling'):
                os.symlink('missing', 'dangling')
            case(f'names/{call} {place}', function, path)
    make(LONG)
    show('names/255 bytes', look(LONG))
    case('names/255 bytes rename', os.rename, LONG, 'm' * 255)
    case('names/255 bytes unlink', os.unlink, 'm' * 255)
    for flags, text in ((O_RDONLY | os.O_NOFOLLOW, 'nofollow'), (O_RDONLY, 'read'), (O_RDONLY | os.O_DIRECTORY, 'directory'),
                        (O_WRONLY, 'write'), (O_RDWR | O_CREAT, 'create'), (O_CREAT | O_EXCL | O_WRONLY, 'excl')):
        for target in 'loop1', 'dangling', 'todir', 'file', 'dir':
            case(f'names/open {target} {text}', opened, target, flags)
            if os.path.lexists('missing'):
                os.unlink('missing')


def crowds():
    """As root: many names at once."""
    odd = [bytes([i]) for i in range(1, 256) if i not in b'/.'] + [b'\xff\xfe', b'a\nb', b'...', b'..a', 'ä'.encode(), b'*?[']
    for name in odd:
        make(name, name)
    show('crowds/any byte', sorted(os.listdir(b'.')) == sorted(odd) and all(read(name) == name for name in odd))
    seen = [os.unlink(entry.name) or entry.name for entry in os.scandir(b'.')]
    show('crowds/listed while emptied', (sorted(seen) == sorted(odd), len(os.listdir('.'))))
    make('f')
    os.mkdir('many')
    case('crowds/links', lambda: [os.link('f', f'many/{i}') for i in range(200)] and None)
    show('crowds/counted', (look('f'), len({entry.inode() for entry in os.scandir('many')})))
    case('crowds/clear', clear, 'many')
    show('crowds/alone', look('f'))


def files():
    make('f', b'12345')
    case('files/excl on existing', opened, 'f', O_CREAT | O_EXCL | O_WRONLY)
    case('files/create existing', opened, 'f', O_CREAT | O_WRONLY)
    show('files/unchanged', look('f'))
    case('files/truncating', opened, 'f', O_WRONLY | O_TRUNC)
    show('files/truncated', look('f'))
    case('files/write on read only', with_fd, 'f', O_RDONLY, os.write, b'x')
    case('files/read on write only', with_fd, 'f', O_WRONLY, os.read, 1)
    case('files/ftruncate on read only', with_fd, 'f', O_RDONLY, os.ftruncate, 1)
    case('files/ftruncate negative', with_fd, 'f', O_RDWR, os.ftruncate, -1)
    case('files/truncate negative', os.truncate, 'f', -1)
    case('files/truncate longer', os.truncate, 'f', 10)
    show('files/zeros', read('f'))
    case('files/truncate directory', os.truncate, '.', 0)
    os.mkdir('d')
    for flags, text in ((O_RDONLY, 'read'), (O_WRONLY, 'write'), (O_RDWR, 'both'), (O_RDONLY | O_CREAT, 'create'),
                        (O_RDONLY | O_TRUNC, 'trunc'), (O_RDONLY | os.O_DIRECTORY, 'directory')):
        case(f'files/open directory {text}', opened, 'd', flags)
    case('files/read directory', with_fd, 'd', O_RDONLY, os.read, 10)
    case('files/directory flag on file', opened, 'f', O_RDONLY | os.O_DIRECTORY)
    case('files/append', with_fd, 'f', O_WRONLY | O_APPEND, lambda fd: (os.lseek(fd, 0, 0), os.write(fd, b'end'))[1])
    show('files/appended', read('f'))
    case('files/sparse', with_fd, 'f', O_WRONLY, lambda fd: os.pwrite(fd, b'x', 5000))
    data = read('f')
    show('files/hole', (len(data), data.count(0)))
    case('files/seek end', with_fd, 'f', O_RDONLY, lambda fd: os.lseek(fd, 0, 2))
    case('files/seek negative', with_fd, 'f', O_RDONLY, lambda fd: os.lseek(fd, -1, 0))
    case('files/read at end', with_fd, 'f', O_RDONLY, lambda fd: os.pread(fd, 10, 100000))

    def unlinked():
        fd = os.open('gone', O_RDWR | O_CREAT)
        os.write(fd, b'before')
        os.unlink('gone')
        os.pwrite(fd, b'after', 6)
        os.fchmod(fd, 0o600)
        os.ftruncate(fd, 8)
        os.utime(fd, ns=(10**18, 10**18))
        found = os.fstat(fd)
        text = os.pread(fd, 100, 0)
        os.close(fd)
        return found.st_nlink, found.st_size, oct(found.st_mode), found.st_mtime_ns, text, os.path.exists('gone')
    case('files/unlinked and open', unlinked)

    def replaced():
        make('old', b'old')
        make('new', b'new')
        fd = os.open('old', O_RDONLY)
        os.rename('new', 'old')
        text = os.read(fd, 10), os.fstat(fd).st_nlink, read('old')
        os.close(fd)
        return text
    case('files/replaced and open', replaced)
    case('files/dup and close', with_fd, 'f', O_WRONLY | O_TRUNC, lambda fd: (os.close(os.dup(fd)), os.write(fd, b'dup'))[1])
    show('files/dup', read('f'))


def kinds():
    case('kinds/mkfifo', os.mkfifo, 'fifo', 0o640)
    show('kinds/fifo', look('fifo'))
    case('kinds/mkfifo existing', os.mkfifo, 'fifo')
    case('kinds/fifo write nonblock', opened, 'fifo', O_WRONLY | os.O_NONBLOCK)
    case('kinds/fifo read nonblock', opened, 'fifo', O_RDONLY | os.O_NONBLOCK)

    def through():
        reader = os.open('fifo', O_RDONLY | os.O_NONBLOCK)
        writer = os.open('fifo', O_WRONLY)
        os.write(writer, b'through')
        text = os.read(reader, 10)
        os.close(reader)
        os.close(writer)
        return text
    case('kinds/fifo through', through)
    for name, mode in (('char', stat.S_IFCHR), ('block', stat.S_IFBLK), ('socket', stat.S_IFSOCK), ('file', stat.S_IFREG), ('fifo2', stat.S_IFIFO)):
        case(f'kinds/mknod {name}', os.mknod, name, mode | 0o604, os.makedev(1, 3))
        show(f'kinds/{name}', look(name))
        if os.path.lexists(name):
            show(f'kinds/{name} rdev', os.lstat(name).st_rdev if name in ('char', 'block') else '-')
            case(f'kinds/unlink {name}', os.unlink, name)
    case('kinds/mknod directory', os.mknod, 'dir', stat.S_IFDIR | 0o755)

    def bound():
        with socket.socket(socket.AF_UNIX) as s:
            s.bind('sock')
            s.listen()
            with socket.socket(socket.AF_UNIX) as c:
                c.connect('sock')
        return look('sock')
    case('kinds/socket', bound)
    case('kinds/open socket', opened, 'sock', O_RDONLY)
    case('kinds/symlink', os.symlink, 'a/b', 'link')
    show('kinds/link', (look('link'), os.readlink('link')))
    case('kinds/symlink existing', os.symlink, 'x', 'link')
    case('kinds/symlink long', os.symlink, 'x' * 1000, 'long')
    show('kinds/readlink long', len(os.readlink('long')) if os.path.lexists('long') else '-')
    case('kinds/symlink too long', os.symlink, 'x' * 4096, 'longer')
    case('kinds/symlink empty', os.symlink, '', 'nothing')
    case('kinds/readlink file', os.readlink, 'fifo')
    case('kinds/chmod link', os.chmod, 'link', 0o600)
    case('kinds/hard link', os.link, 'fifo', 'fifo3')
    case('kinds/hard link directory', os.link, '.', 'dir3')


def links():
    make('f', b'data')
    os.mkdir('d')
    os.symlink('f', 'to-f')
    os.symlink('missing', 'dangling')
    os.mkfifo('fifo')
    with socket.socket(socket.AF_UNIX) as s:
        s.bind('sock')
    for old, new in (('f', 'd/g'), ('d/g', 'h'), ('f', 'f'), ('f', 'h'), ('f', 'd'), ('f', 'dangling'), ('f', 'missing/x'), ('f', 'h/x'),
                     ('missing', 'x'), ('missing', 'f'), ('d', 'x'), ('d', 'f'), ('d/.', 'x'), ('f/', 'x'), ('f', 'x/'), ('f', ''), ('', 'x'), ('fifo', 'fifo2'), ('sock', 'sock2'), ('f', TOO_LONG), ('f', LONG)):
        case(f'links/link {old[:20]} {new[:20]}', os.link, old, new)
    show('links/counts', [look(name) for name in ('f', 'd/g', 'h', LONG, 'fifo', 'fifo2', 'sock', 'sock2', 'd')])
    show('links/one inode', len({os.stat(name).st_ino for name in ('f', 'd/g', 'h', LONG)}))
    case('links/of symlink', os.link, 'to-f', 'to-f2', follow_symlinks=False)
    show('links/symlinks', (look('to-f'), look('to-f2'), os.readlink('to-f2')))
    case('links/through symlink', linkat, AT_FDCWD, 'to-f', 'followed', SYMLINK_FOLLOW)
    case('links/through dangling', linkat, AT_FDCWD, 'dangling', 'x', SYMLINK_FOLLOW)
    show('links/followed', look('followed'))
    os.unlink('followed')
    case('links/flags', linkat, AT_FDCWD, 'f', 'x', 0x8000)
    for how, flags in (('path', os.O_PATH), ('read', O_RDONLY), ('write', O_WRONLY)):
        case(f'links/proc fd {how}', with_fd, 'f', flags, lambda fd: linkat(AT_FDCWD, f'/proc/self/fd/{fd}', f'proc-{how}', SYMLINK_FOLLOW))
        show(f'links/proc fd {how} made', look(f'proc-{how}'))
        if who == 'root':
            case(f'links/empty path {how}', with_fd, 'f', flags, lambda fd: linkat(fd, '', f'empty-{how}', EMPTY_PATH))
            show(f'links/empty path {how} made', look(f'empty-{how}'))
    for name in os.listdir('.'):
        if name.startswith(('proc-', 'empty-')):
            os.unlink(name)

    def removed(flags):
        make('gone')
        fd = os.open('gone', O_RDWR)
        os.unlink('gone')
        try:
            linkat(*((fd, '', 'back', EMPTY_PATH) if flags == EMPTY_PATH else (AT_FDCWD, f'/proc/self/fd/{fd}', 'back', flags)))
        finally:
            os.close(fd)
    case('links/removed file', removed, SYMLINK_FOLLOW)
    if who == 'root':
        case('links/removed file by descriptor', removed, EMPTY_PATH)

    # A change made through one hard link is visible through all links.
    case('links/write', with_fd, 'd/g', O_WRONLY | O_TRUNC, os.write, b'through')
    show('links/written', [read(name) for name in ('f', 'd/g', 'h')])
    case('links/append', with_fd, 'h', O_WRONLY | O_APPEND, os.write, b'+')
    case('links/chmod', os.chmod, 'h', 0o640)
    case('links/utime', os.utime, 'f', ns=(1, 2))
    case('links/setxattr', os.setxattr, 'f', 'user.x', b'1')
    case('links/truncate', os.truncate, 'd/g', 3)
    show('links/shared', [(look(name), os.getxattr(name, 'user.x')) for name in ('f', 'd/g', 'h')])
    show('links/times of link', moved(['f', 'd/g', 'd', '.', 'new'], os.link, 'f', 'new'))
    show('links/times of failed link', moved(['f', 'new', '.'], os.link, 'f', 'new'))
    show('links/times of unlink', moved(['f', 'new', '.', 'd'], os.unlink, 'new'))
    os.link('f', 'new')
    show('links/times of rename', moved(['f', 'new', 'd/new', '.', 'd'], os.rename, 'new', 'd/new'))
    show('links/times of rename to itself', moved(['f', 'd/new', '.', 'd'], os.rename, 'd/new', 'f'))
    show('links/rename to itself', (look('d/new'), look('f')))
    case('links/noreplace itself', renameat2, 'd/new', 'f', NOREPLACE)
    case('links/exchange itself', renameat2, 'd/new', 'f', EXCHANGE)
    show('links/unchanged', (look('d/new'), look('f')))
    make('other', b'other')
    show('links/times of rename over', moved(['other', 'd/new', 'f', '.', 'd'], os.rename, 'other', 'd/new'))
    show('links/renamed over', (look('d/new'), look('f'), read('f')))
    case('links/exchange', renameat2, 'd/new', 'h', EXCHANGE)
    show('links/exchanged', (look('d/new'), look('h'), look('f')))
    case('links/rename over other', os.rename, 'd/new', 'h')
    show('links/rename over other', (look('h'), look('f')))

    def counts(fd):
        found = [os.fstat(fd).st_nlink]
        for name in ('h', 'd/g', LONG, 'f'):
            os.unlink(name)
            found.append(os.fstat(fd).st_nlink)
        os.write(fd, b'still here')
        return found, os.pread(fd, 20, 0)
    case('links/open while all names go', with_fd, 'f', O_RDWR, counts)


def unnamed():
    """Files that are opened without a name, and may get one."""
    def tmpfile(flags=O_RDWR, mode=0o666, dir='.'):
        return os.open(dir, O_TMPFILE | flags, mode)

    def give(fd, name):
        linkat(AT_FDCWD, f'/proc/self/fd/{fd}', name, SYMLINK_FOLLOW)

    def seen(fd):
        found = os.fstat(fd)
        return oct(found.st_mode), found.st_uid, found.st_gid, found.st_size, found.st_nlink, os.pread(fd, 50, 0)

    os.mkdir('d')
    make('taken', b'old')
    for text, flags in ('both', O_RDWR), ('write', O_WRONLY), ('read', O_RDONLY), ('create', O_RDWR | O_CREAT), ('truncate', O_RDWR | O_TRUNC):
        case(f'unnamed/open to {text}', lambda: os.close(tmpfile(flags)))
    for dir in 'missing', 'taken', 'd':
        case(f'unnamed/open in {dir}', lambda: os.close(tmpfile(dir=dir)))
    show('unnamed/lists nothing', sorted(os.listdir('.')))
    fd = tmpfile(mode=0o6666)
    show('unnamed/new', seen(fd))
    os.write(fd, b'first, second')
    os.pwrite(fd, b'FIRST', 0)
    os.ftruncate(fd, 12)
    os.fsync(fd)
    os.fchmod(fd, 0o640)
    if who == 'root':
        os.fchown(fd, ALICE, BOB)
    os.utime(fd, ns=(10**18, 2 * 10**18))
    os.setxattr(fd, 'user.one', b'1')
    os.setxattr(fd, 'user.two', b'22')
    case('unnamed/setxattr existing', os.setxattr, fd, 'user.one', b'1', os.XATTR_CREATE)
    case('unnamed/setxattr missing', os.setxattr, fd, 'user.three', b'3', os.XATTR_REPLACE)
    case('unnamed/getxattr', os.getxattr, fd, 'user.two')
    case('unnamed/getxattr missing', os.getxattr, fd, 'user.three')
    os.removexattr(fd, 'user.one')
    case('unnamed/removexattr missing', os.removexattr, fd, 'user.one')
    show('unnamed/changed', (seen(fd), os.listxattr(fd)))
    again = os.open(f'/proc/self/fd/{fd}', O_RDWR)
    os.pwrite(again, b'*', 5)
    show('unnamed/opened again', (seen(again), seen(fd)))
    os.utime(fd, ns=(10**18, 2 * 10**18))
    for name in 'taken', 'missing/x', 'd/made', 'too', 'd/made':
        case(f'unnamed/link to {name[:10]}', give, fd, name)
    show('unnamed/linked', (look('d/made'), look('too'), os.stat('d/made').st_mtime_ns, os.listxattr('too'), open('too').read(), seen(fd)))
    show('unnamed/one file', len({os.stat(name).st_ino for name in ('d/made', 'too')} | {os.fstat(fd).st_ino}))
    os.pwrite(again, b'behind it', 20)
    os.close(again)
    show('unnamed/written behind it', (read('too'), seen(fd)))
    os.unlink('too')
    os.unlink('d/made')
    show('unnamed/without a name again', seen(fd))
    case('unnamed/link again', give, fd, 'again')
    os.close(fd)
    case('unnamed/exclusive', lambda: with_tmpfile(tmpfile(O_RDWR | O_EXCL), lambda fd: give(fd, 'x')))
    case('unnamed/empty', lambda: with_tmpfile(tmpfile(), lambda fd: give(fd, 'nothing')))
    show('unnamed/made empty', look('nothing'))
    case('unnamed/large', lambda: with_tmpfile(tmpfile(), lambda fd: (os.write(fd, b'0123456789' * 90000), give(fd, 'large')) and None))
    show('unnamed/made large', (look('large'), read('large') == b'0123456789' * 90000))
    case('unnamed/in a removed directory', lambda: (os.mkdir('r'), with_fd('r', O_RDONLY, lambda fd: (os.rmdir('r'), os.open('.', O_TMPFILE | O_RDWR, dir_fd=fd)))) and None)
    show('unnamed/times of link', moved(['d', '.', 'd/timed'], lambda: with_tmpfile(tmpfile(), lambda fd: give(fd, 'd/timed'))))
    if who == 'root':
        case('unnamed/by descriptor', lambda: with_tmpfile(tmpfile(), lambda fd: linkat(fd, '', 'by', EMPTY_PATH)))
        os.chown('d', ALICE, BOB)
        os.chmod('d', 0o2777)
        case('unnamed/in a setgid directory', lambda: with_tmpfile(tmpfile(dir='d', mode=0o755), lambda fd: (give(fd, 'inside'), give(fd, 'd/inside')) and None))
        show('unnamed/made there', look('inside'))
        case('unnamed/into a setgid directory', lambda: with_tmpfile(tmpfile(), lambda fd: give(fd, 'd/into')))
        show('unnamed/made into it', look('d/into'))
    show('unnamed/all', (sorted(os.listdir('.')), sorted(os.listdir('d'))))


def with_tmpfile(fd, function):
    try:
        return function(fd)
    finally:
        os.close(fd)


def allocations():
    """fallocate(2), copy_file_range(2) and the time of birth."""
    def allocate(*arguments):
        with_fd('f', O_RDWR, fallocate, *arguments)

    os.mkfifo('fifo')
    for text, mode in ('plain', 0), ('keep', KEEP_SIZE), ('punch', PUNCH_HOLE | KEEP_SIZE), ('zero', ZERO_RANGE), ('zero keep', ZERO_RANGE | KEEP_SIZE), ('bad', PUNCH_HOLE):
        for offset, length in (0, 3), (2, 3), (7, 10), (10, 5), (20, 4), (4096, 4096), (0, 0), (-1, 1), (3, -1), (2**62, 2**62), (2**63 - 1, 2):
            make('f', b'0123456789')
            case(f'allocations/{text} {offset} {length}', allocate, mode, offset, length)
            data = read('f')
            show(f'allocations/{text} {offset} {length} then', (look('f'), data[:30], data.count(0)))
            os.unlink('f')
        make('f', b'0123456789')
        show(f'allocations/times {text}', moved(['f', '.'], allocate, mode, 2, 3))
        show(f'allocations/times longer {text}', moved(['f', '.'], allocate, mode, 20, 3))
        case(f'allocations/{text} read only', with_fd, 'f', O_RDONLY, fallocate, mode, 0, 1)
        case(f'allocations/{text} fifo', with_fd, 'fifo', O_RDWR, fallocate, mode, 0, 1)
        case(f'allocations/{text} directory', with_fd, '.', O_RDONLY, fallocate, mode, 0, 1)
        os.chmod('f', 0o6777)
        show(f'allocations/{text} privileges', (attempt(allocate, mode, 0, 3), look('f')))
        os.unlink('f')
    make('f', b'0123456789')
    case('allocations/insert unaligned', allocate, INSERT_RANGE, 3, 3)
    case('allocations/posix', with_fd, 'f', O_WRONLY, os.posix_fallocate, 5, 10)
    show('allocations/posix then', read('f'))

    def copy(source, target, count, source_at=None, target_at=None, flags=O_WRONLY, source_flags=O_RDONLY):
        return with_fd(source, source_flags, lambda a: with_fd(target, flags, lambda b: os.copy_file_range(a, b, count, source_at, target_at)))

    make('large', b'0123456789' * 90000)
    for text, *arguments in (('whole', 'f', 'to', 100), ('part', 'f', 'to', 3, 2, 20), ('behind the end', 'f', 'to', 3, 100, 0), ('nothing', 'f', 'to', 0),
                             ('itself', 'f', 'f', 3, 0, 5), ('overlapping', 'f', 'f', 5, 0, 2), ('large', 'large', 'to', 10**7), ('into large', 'f', 'large', 10, 0, 50),
                             ('to appended', 'f', 'to', 3, None, None, O_WRONLY | O_APPEND), ('to read only', 'f', 'to', 3, None, None, O_RDONLY),
                             ('from write only', 'f', 'to', 3, None, None, O_WRONLY, O_WRONLY), ('from directory', '.', 'to', 3)):
        make('to', b'abc')
        case(f'allocations/copy {text}', copy, *arguments)
        show(f'allocations/copied {text}', (look('to'), read('to')[:50]))
        os.unlink('to')
    show('allocations/copied into large', read('large')[:70])

    before = time.time() - 1
    make('new')
    made = birth('new')
    show('allocations/birth', before < made[0] + made[1] / 1e9 < time.time() + 1)
    os.utime('new', ns=(1, 1))
    os.rename('new', 'renamed')
    os.link('renamed', 'linked')
    show('allocations/birth stays', (birth('renamed') == made, birth('linked') == made))


def directories():
    os.makedirs('a/b/c')
    make('a/f')
    for call, *arguments in (('rmdir', 'a'), ('rmdir', 'a/f'), ('unlink', 'a/b'), ('rmdir', 'a/b/c/.'), ('rmdir', 'a/b/c/..'), ('mkdir', 'a'),
                             ('mkdir', 'a/f'), ('rename', 'a', 'a/b/x'), ('rename', 'a', 'a'), ('rename', 'a/f', 'a/b'), ('rename', 'a/b', 'a/f'),
                             ('rename', 'a/b', 'a/b/c'), ('rename', 'missing', 'x'), ('rename', 'a/f', 'a/f'), ('rename', 'a/.', 'x'), ('rename', '.', 'x')):
        case(f'directories/{call} {" ".join(arguments)}', getattr(os, call), *arguments)
    os.makedirs('full/x')
    os.makedirs('empty')
    case('directories/rename over full', os.rename, 'a', 'full')
    case('directories/rename over empty', os.rename, 'a', 'empty')
    show('directories/renamed', sorted(os.listdir('empty')))
    show('directories/links', (look('empty'), look('empty/b')))
    make('f1', b'1')
    make('f2', b'22')
    case('directories/noreplace existing', renameat2, 'f1', 'f2', NOREPLACE)
    case('directories/noreplace new', renameat2, 'f1', 'f3', NOREPLACE)
    case('directories/exchange', renameat2, 'f3', 'f2', EXCHANGE)
    show('directories/exchanged', (look('f2'), look('f3')))
    case('directories/exchange file and directory', renameat2, 'f2', 'empty', EXCHANGE)
    show('directories/exchanged kinds', (look('f2'), look('empty')))
    case('directories/exchange missing', renameat2, 'f2', 'missing', EXCHANGE)
    case('directories/both flags', renameat2, 'f2', 'f3', NOREPLACE | EXCHANGE)
    case('directories/exchange into own', renameat2, 'f2', 'f2/b', EXCHANGE)
    case('directories/removed and listed', lambda: (os.mkdir('r'), with_fd('r', O_RDONLY, lambda fd: (os.rmdir('r'), os.listdir(fd))[1]))[1])
    case('directories/create in removed', lambda: (os.mkdir('r'), with_fd('r', O_RDONLY, lambda fd: (os.rmdir('r'), os.mkdir('x', dir_fd=fd))))[1])
    for mask in 0o000, 0o022, 0o077, 0o777:
        old = os.umask(mask)
        opened(f'u{mask:o}', O_CREAT | O_WRONLY, 0o777)
        os.mkdir(f'd{mask:o}', 0o777)
        os.mkfifo(f'p{mask:o}', 0o777)
        os.umask(old)
        show(f'directories/umask {mask:o}', (look(f'u{mask:o}'), look(f'd{mask:o}'), look(f'p{mask:o}')))


def times():
    make('f', b'data')
    os.mkdir('d')
    os.symlink('f', 'l')
    case('times/utime', os.utime, 'f', ns=(1234567890123456789, 987654321098765432))
    found = os.stat('f')
    show('times/set', (found.st_atime_ns, found.st_mtime_ns))
    case('times/before 1970', os.utime, 'f', ns=(-1500000000, -1))
    found = os.stat('f')
    show('times/old', (found.st_atime_ns, found.st_mtime_ns))
    case('times/link itself', os.utime, 'l', ns=(1, 2), follow_symlinks=False)
    show('times/of link', (os.lstat('l').st_mtime_ns, os.stat('f').st_mtime_ns))
    case('times/directory', os.utime, 'd', ns=(5, 6))
    show('times/of directory', os.stat('d').st_mtime_ns)
    show('times/utime now', moved(['f', '.'], os.utime, 'f'))
    show('times/utime now of link', moved(['l'], lambda: os.utime('l', follow_symlinks=False)))
    show('times/utime now of directory', moved(['d'], os.utime, 'd'))
    show('times/chmod', moved(['f', '.'], os.chmod, 'f', 0o600))
    show('times/chown', moved(['f', '.'], os.chown, 'f', os.getuid(), os.getgid()))
    show('times/write', moved(['f', '.'], with_fd, 'f', O_WRONLY, os.write, b'x'))
    show('times/write nothing', moved(['f'], with_fd, 'f', O_WRONLY, os.write, b''))
    show('times/truncate', moved(['f', '.'], os.truncate, 'f', 2))
    show('times/truncate same', moved(['f', '.'], os.truncate, 'f', 2))
    show('times/ftruncate same', moved(['f', '.'], with_fd, 'f', O_WRONLY, os.ftruncate, 2))
    show('times/open truncating empty', moved(['f'], lambda: (opened('f', O_WRONLY | O_TRUNC), opened('f', O_WRONLY | O_TRUNC)) and None))
    show('times/create', moved(['new', '.'], make, 'new'))
    show('times/unlink', moved(['new', '.'], os.unlink, 'new'))
    show('times/mkdir', moved(['e', '.', 'd'], os.mkdir, 'e'))
    show('times/rename', moved(['f', 'g', '.', 'd'], os.rename, 'f', 'g'))
    show('times/rename into', moved(['g', '.', 'd'], os.rename, 'g', 'd/g'))
    show('times/rename directory', moved(['e', '.', 'd', 'd/e'], os.rename, 'e', 'd/e'))
    show('times/rmdir', moved(['d/e', '.', 'd'], os.rmdir, 'd/e'))
    show('times/symlink', moved(['s', '.'], os.symlink, 'x', 's'))
    show('times/read', moved(['d/g'], lambda: open('d/g').read() and None))
    show('times/setxattr', moved(['d/g'], os.setxattr, 'd/g', 'user.x', b'1'))
    show('times/failed create', moved(['d', '.'], opened, 'd', O_CREAT | O_EXCL | O_WRONLY))


def privileges():
    """As root: the calls that clear set-user-ID and set-group-ID."""
    for mode in 0o6755, 0o6745, 0o4711, 0o2755, 0o2745, 0o1644:
        make('f', b'12345')
        os.chown('f', ALICE, BOB)
        os.chmod('f', mode)
        text = [look('f')]
        with_fd('f', O_WRONLY, os.write, b'x')
        text.append(look('f'))
        os.chmod('f', mode)
        os.chown('f', BOB, -1)
        text.append(look('f'))
        os.chmod('f', mode)
        os.chown('f', -1, -1)
        text.append(look('f'))
        os.chmod('f', mode)
        os.truncate('f', 2)
        text.append(look('f'))
        show(f'privileges/root {mode:o}', text)
        for kind, function in (('write', lambda: with_fd('f', O_WRONLY, os.write, b'y')), ('append', lambda: with_fd('f', O_WRONLY | O_APPEND, os.write, b'y')),
                               ('truncate', lambda: os.truncate('f', 1)), ('open truncating', lambda: opened('f', O_WRONLY | O_TRUNC)),
                               ('write nothing', lambda: with_fd('f', O_WRONLY, os.write, b'')), ('chown to own group', lambda: os.chown('f', -1, ALICE)),
                               ('utime', lambda: os.utime('f'))):
            os.chown('f', ALICE, BOB)
            os.chmod('f', mode | 0o222)
            show(f'privileges/user {kind} {mode:o}', (as_user(ALICE, function), look('f')))
        os.unlink('f')
    os.mkdir('g')
    os.chown('g', ALICE, BOB)
    os.chmod('g', 0o2777)
    make('g/f')
    os.mkdir('g/d')
    os.mkfifo('g/p')
    show('privileges/setgid directory', (look('g/f'), look('g/d'), look('g/p')))
    show('privileges/setgid directory of user', (as_user(ALICE, lambda: (make('g/f2'), os.mkdir('g/d2')) and None), look('g/f2'), look('g/d2')))
    show('privileges/setgid chmod by user', (as_user(ALICE, lambda: (make('g/f3'), os.chmod('g/f3', 0o2755)) and None), look('g/f3')))


# ---- ACLs, as text: `u::rwx u:65533:r-- g::r-x m::r-x o::r-x` ----

ACCESS, DEFAULT = 'system.posix_acl_access', 'system.posix_acl_default'
TAGS = {'u': (1, 2), 'g': (4, 8), 'm': (16, 16), 'o': (32, 32)}


def acl(text):
    entries = [entry.split(':') for entry in text.split()]
    return struct.pack('<I', 2) + b''.join(
        struct.pack('<HHI', TAGS[who][id != ''], sum(4 >> i for i in range(3) if perms[i] != '-'), int(id or 0xffffffff))
        for who, id, perms in entries)


def shown_acl(path, name=ACCESS):
    try:
        value = os.getxattr(path, name, follow_symlinks=False)
    except OSError as error:
        return errno.errorcode[error.errno]
    letters = {tag: who for who, tags in TAGS.items() for tag in tags}
    return ' '.join(f'{letters[tag]}:{id if tag in (2, 8) else ""}:{"".join("rwx"[i] if perms & 4 >> i else "-" for i in range(3))}'
                    for tag, perms, id in struct.iter_unpack('<HHI', value[4:]))


def acls():
    full = 'u::rwx u:65533:rwx u:65532:r-- g::r-x g:100:rw- m::rwx o::r--'
    make('f', b'data')
    os.mkdir('d')
    os.mkfifo('fifo')
    os.symlink('f', 'link')
    case('acls/get none', os.getxattr, 'f', ACCESS)
    for path in 'f', 'd', 'fifo', 'link', 'missing':
        for name in ACCESS, DEFAULT:
            case(f'acls/set {name[17:]} {path}', os.setxattr, path, name, acl(full), follow_symlinks=False)
            show(f'acls/of {name[17:]} {path}', (look(path), shown_acl(path, name)))
    for text in ('u::rwx', 'u::rwx g::rwx', 'u::rwx u:1:r-- g::r-x o::r--', 'g::r-x u::rwx o::r--', 'u::rwx g::r-x m::r-x',
                 'u::rwx g::r-x o::r-x', 'u::rw- g::r-- m::rw- o::---', 'u::--- g::--- o::---'):
        case(f'acls/entries {text}', os.setxattr, 'f', ACCESS, acl(text))
        show(f'acls/entries {text} gives', (look('f'), shown_acl('f')))
    for text, value in (('empty', b''), ('head', acl('')), ('version', b'\3' + acl(full)[1:]), ('cut', acl(full)[:-1])):
        case(f'acls/value {text}', os.setxattr, 'f', ACCESS, value)
        show(f'acls/value {text} gives', (look('f'), shown_acl('f')))
    os.setxattr('f', ACCESS, acl(full))
    for mode in 0o640, 0o604, 0o777, 0o2755, 0o6711:
        case(f'acls/chmod {mode:o}', os.chmod, 'f', mode)
        show(f'acls/chmod {mode:o} gives', (look('f'), shown_acl('f')))
    case('acls/listed', lambda: sorted(os.listxattr('f') + os.listxattr('d')))
    show('acls/times', moved(['f', '.'], os.setxattr, 'f', ACCESS, acl(full)))
    for name in ACCESS, ACCESS, DEFAULT:
        case(f'acls/remove {name[17:]}', os.removexattr, 'f', name)
        show(f'acls/remove {name[17:]} gives', (look('f'), shown_acl('f')))
    for text in full, 'u::rwx g::rwx o::---', 'u::r-x g::--- m::rwx o::r--':
        case(f'acls/default {text}', os.setxattr, 'd', DEFAULT, acl(text))
        for mask in 0o000, 0o027, 0o777:
            old = os.umask(mask)
            opened('d/f', O_CREAT | O_WRONLY, 0o666)
            opened('d/private', O_CREAT | O_WRONLY, 0o600)
            os.mkdir('d/d', 0o777)
            os.mkfifo('d/p', 0o666)
            os.symlink('x', 'd/l')
            os.umask(old)
            for name in 'f', 'private', 'd', 'p', 'l':
                show(f'acls/inherited {name} {mask:o} {text}', (look(f'd/{name}'), shown_acl(f'd/{name}'), shown_acl(f'd/{name}', DEFAULT)))
            clear('d')
    case('acls/remove default', os.removexattr, 'd', DEFAULT)
    opened('d/f', O_CREAT | O_WRONLY, 0o666)
    show('acls/no default', (look('d/f'), shown_acl('d/f')))


def granted():
    """As root: the rights that an ACL gives two users."""
    os.chmod('.', 0o755)
    make('f', b'1')
    os.mkdir('d')
    make('d/f')
    for text in ('u::rwx u:65533:rwx g::--- m::rwx o::---', 'u::rwx u:65533:rwx g::--- m::r-- o::---', 'u::rwx u:65533:--- g::rwx m::rwx o::rwx',
                 'u::rwx g::--- g:65533:r-x m::rwx o::rwx', 'u::rwx g::--- g:65533:-wx m::rwx o::---', 'u::rwx u:65533:--x g::--- m::--x o::---'):
        for path in 'f', 'd':
            os.setxattr(path, ACCESS, acl(text))
        for user in ALICE, BOB:
            for call, function in {
                'read': lambda: opened('f', O_RDONLY), 'write': lambda: opened('f', O_WRONLY), 'access': lambda: os.access('f', os.X_OK),
                'list': lambda: os.listdir('d'), 'enter': lambda: look('d/f'), 'create': lambda: make('d/new'), 'get': lambda: shown_acl('f'),
                'set': lambda: os.setxattr('f', ACCESS, acl(text)), 'chmod': lambda: os.chmod('f', 0o777),
            }.items():
                show(f'granted/{call} by {NAMES[user]} {text}', as_user(user, function))
            if os.path.exists('d/new'):
                os.unlink('d/new')
    # An owner who is not in the file's group clears set-group-ID by setting an ACL.
    os.chown('f', ALICE, BOB)
    os.chmod('f', 0o2755)
    show('granted/setgid', (as_user(ALICE, lambda: os.setxattr('f', ACCESS, acl('u::rwx u:1:r-- g::r-x m::r-x o::r-x'))), look('f')))


def attributes():
    make('f', b'data')
    os.mkdir('d')
    os.mkfifo('fifo')
    os.symlink('f', 'link')
    for name in 'user.x', 'security.x', 'trusted.x', 'system.x', 'other.x', 'security.', 'trusted.', 'x':
        for path in 'f', 'd', 'fifo', 'link':
            case(f'attributes/get {name} {path}', os.getxattr, path, name, follow_symlinks=False)
            case(f'attributes/set {name} {path}', os.setxattr, path, name, b'1', follow_symlinks=False)
            case(f'attributes/replace {name} {path}', os.setxattr, path, name, b'22', os.XATTR_REPLACE, follow_symlinks=False)
            case(f'attributes/create {name} {path}', os.setxattr, path, name, b'3', os.XATTR_CREATE, follow_symlinks=False)
            case(f'attributes/got {name} {path}', os.getxattr, path, name, follow_symlinks=False)
    for path in 'f', 'd', 'fifo', 'link':
        case(f'attributes/list {path}', lambda: sorted(os.listxattr(path, follow_symlinks=False)))
        for name in 'user.x', 'security.x', 'trusted.x':
            case(f'attributes/remove {name} {path}', os.removexattr, path, name, follow_symlinks=False)


# cap_net_bind_service=ep
CAPABILITY = struct.pack('<IIIII', 0x02000001, 1 << 10, 0, 0, 0)


def capabilities():
    """As root: the calls that remove the capabilities of a program."""
    make('f', b'12345')
    case('capabilities/invalid', os.setxattr, 'f', 'security.capability', b'x')
    for call, function in {
        'write': lambda: with_fd('f', O_WRONLY, os.write, b'x'), 'append': lambda: with_fd('f', O_WRONLY | O_APPEND, os.write, b'x'),
        'truncate': lambda: os.truncate('f', 3), 'open truncating': lambda: opened('f', O_WRONLY | O_TRUNC), 'chown': lambda: os.chown('f', 1, -1),
        'chgrp': lambda: os.chown('f', -1, 1), 'chmod': lambda: os.chmod('f', 0o700), 'utime': lambda: os.utime('f'), 'read': lambda: opened('f', O_RDONLY),
        'rename': lambda: (os.rename('f', 'g'), os.rename('g', 'f')) and None,
    }.items():
        os.setxattr('f', 'user.x', b'kept')
        os.setxattr('f', 'security.capability', CAPABILITY)
        result = attempt(function)
        show(f'capabilities/{call}', (result, sorted(os.listxattr('f'))))

    def between(fd):
        os.write(fd, b'x')
        os.setxattr(fd, 'security.capability', CAPABILITY)
    case('capabilities/set before close', with_fd, 'f', O_WRONLY, between)
    show('capabilities/kept', sorted(os.listxattr('f')))


def whiteouts():
    make('f', b'data')
    make('old', b'old')
    os.mkdir('d')
    make('d/inner')
    for old, new, flags in (('f', 'g', WHITEOUT), ('f', 'd/h', WHITEOUT), ('g', 'old', WHITEOUT), ('old', 'd', WHITEOUT), ('d', 'e', WHITEOUT), ('missing', 'x', WHITEOUT),
                            ('old', 'e', WHITEOUT | NOREPLACE), ('old', 'new', WHITEOUT | NOREPLACE), ('new', 'e', WHITEOUT | EXCHANGE), ('e', 'e/x', WHITEOUT), ('new', 'new', WHITEOUT)):
        case(f'whiteouts/{old} {new} {flags}', renameat2, old, new, flags)
        show(f'whiteouts/{old} {new} {flags} gives', [(name, look(name), os.lstat(name).st_rdev) for name in sorted(os.listdir('.'))])
    os.link('new', 'same')
    case('whiteouts/same file', renameat2, 'new', 'same', WHITEOUT)
    show('whiteouts/same file gives', (look('new'), look('same')))
    case('whiteouts/mknod', os.mknod, 'w', stat.S_IFCHR, 0)
    show('whiteouts/made', look('w'))
    show('whiteouts/times', moved(['new', 'newer', 'e', '.'], renameat2, 'new', 'newer', WHITEOUT))


def as_user(uid, function):
    """The result of a call by this user. The saved ids stay root's, so that it can switch back."""
    groups = os.getgroups()
    os.setgroups([])
    os.setresgid(uid, uid, ROOT)
    os.setresuid(uid, uid, ROOT)
    try:
        return attempt(function)
    finally:
        os.setresuid(ROOT, ROOT, ROOT)
        os.setresgid(ROOT, ROOT, ROOT)
        os.setgroups(groups)


def restore(dir, owner, mode, inner):
    """Leaves the file f and the directory d with these inner files. Changes only what differs, which is much cheaper."""
    for name in os.listdir(dir):
        found = os.lstat(f'{dir}/{name}')
        if not {'f': stat.S_ISREG(found.st_mode) and found.st_size == 1, 'd': stat.S_ISDIR(found.st_mode)}.get(name):
            remove(f'{dir}/{name}')
    if not os.path.exists(f'{dir}/f'):
        make(f'{dir}/f', b'1')
    os.makedirs(f'{dir}/d', exist_ok=True)
    if os.listdir(f'{dir}/d') != inner:
        clear(f'{dir}/d')
        for name in inner:
            make(f'{dir}/d/{name}')
    for path in f'{dir}/f', f'{dir}/d':
        found = os.stat(path)
        if (found.st_uid, found.st_gid) != (owner, owner):
            os.chown(path, owner, owner)
        if stat.S_IMODE(found.st_mode) != mode:
            os.chmod(path, mode)


def access():
    """As root: the rights of two users on their own files, on each other's, and in a sticky directory."""
    os.chmod('.', 0o755)
    os.mkdir('sticky')
    os.chmod('sticky', 0o1777)
    os.mkdir('open')
    os.chmod('open', 0o777)
    for dir in 'sticky', 'open':
        calls = {
            'unlink': lambda: os.unlink(f'{dir}/f'), 'rename': lambda: os.rename(f'{dir}/f', f'{dir}/g'),
            'rename over': lambda: (make(f'{dir}/mine'), os.rename(f'{dir}/mine', f'{dir}/f')) and None,
            'rmdir': lambda: os.rmdir(f'{dir}/d'), 'exchange': lambda: renameat2(f'{dir}/f', f'{dir}/d', EXCHANGE),
            'chmod': lambda: os.chmod(f'{dir}/f', 0o777), 'chown': lambda: os.chown(f'{dir}/f', BOB, -1),
            'chgrp': lambda: os.chown(f'{dir}/f', -1, BOB), 'utime': lambda: os.utime(f'{dir}/f', ns=(1, 1)),
            'touch': lambda: os.utime(f'{dir}/f'), 'truncate': lambda: os.truncate(f'{dir}/f', 0),
            'read': lambda: opened(f'{dir}/f', O_RDONLY), 'write': lambda: opened(f'{dir}/f', O_WRONLY),
            'append': lambda: opened(f'{dir}/f', O_WRONLY | O_APPEND), 'excl': lambda: opened(f'{dir}/f', O_CREAT | O_EXCL | O_WRONLY),
            'setxattr': lambda: os.setxattr(f'{dir}/f', 'user.x', b'1'), 'getxattr': lambda: os.listxattr(f'{dir}/f') and None,
            'link': lambda: os.symlink('x', f'{dir}/l'), 'hard link': lambda: os.link(f'{dir}/f', f'{dir}/h'), 'mkdir in': lambda: os.mkdir(f'{dir}/d/x'), 'list': lambda: len(os.listdir(f'{dir}/d')),
            'enter': lambda: look(f'{dir}/d/inner'), 'create in': lambda: make(f'{dir}/d/y'),
        }
        for owner in ALICE, BOB, ROOT:
            for mode in 0o600, 0o644, 0o666, 0o000, 0o711:
                for call, function in calls.items():
                    restore(dir, owner, mode, ['inner'] if call in ('enter', 'list') else [])
                    show(f'access/{dir} {call} of {NAMES[owner]} {mode:o}', as_user(ALICE, function))
        clear(dir)
    os.mkdir('closed')
    os.chmod('closed', 0o700)
    make('closed/f')
    for call, function in (('stat', lambda: os.stat('closed/f') and None), ('create', lambda: make('closed/g')), ('list', lambda: os.listdir('closed')),
                           ('chdir', lambda: os.chdir('closed')), ('rename', lambda: os.rename('closed/f', 'open/f')), ('access', lambda: os.access('closed/f', os.R_OK))):
        show(f'access/closed {call}', as_user(ALICE, function))
    os.chmod('closed', 0o711)
    show('access/search only', (as_user(ALICE, lambda: os.stat('closed/f').st_size), as_user(ALICE, lambda: os.listdir('closed'))))
    os.chmod('closed', 0o744)
    show('access/read only', (as_user(ALICE, lambda: os.listdir('closed')), as_user(ALICE, lambda: os.stat('closed/f').st_size)))
    os.mkdir('moves')
    os.chown('moves', ALICE, ALICE)
    os.mkdir('moves/theirs')
    show('access/move directory of others', as_user(ALICE, lambda: os.rename('moves/theirs', 'open/theirs')))
    show('access/mknod', as_user(ALICE, lambda: os.mknod('open/dev', stat.S_IFCHR | 0o600, os.makedev(1, 3))))
    show('access/chroot owner', as_user(ALICE, lambda: (make('open/mine'), os.chown('open/mine', BOB, -1)) and None))


def remove(path):
    if stat.S_ISDIR(os.lstat(path).st_mode):
        clear(path)
        os.rmdir(path)
    else:
        os.unlink(path)


def clear(dir):
    for name in os.listdir(dir):
        remove(f'{dir}/{name}')


def run(group, uid):
    global who
    who = NAMES[uid]
    place = os.path.join(base, f'{group.__name__}-{who}')
    os.mkdir(place, 0o755)
    os.chown(place, uid, uid)
    sys.stdout.flush()
    pid = os.fork()
    if pid == 0:
        if uid != ROOT:
            os.setgroups([])
            os.setresgid(uid, uid, uid)
            os.setresuid(uid, uid, uid)
        os.chdir(place)
        os.umask(0o022)
        group()
        sys.stdout.flush()
        os._exit(0)
    _, status = os.waitpid(pid, 0)
    if status != 0:
        print(f'{who}/{group.__name__}: ended with {status}')


for each in names, files, kinds, links, unnamed, allocations, directories, times, acls, attributes, whiteouts:
    for user in ROOT, ALICE:
        run(each, user)
for each in crowds, privileges, granted, capabilities, access:
    run(each, ROOT)
